import DequeModule
import KVRequests

/// A cache of one shard's latest changes, without values, shared by this node's watches.
///
/// The tail has every change after `start` through `head`. It only needs to bridge the gap between two queries of one
/// watch.
struct ChangeTail {
    private struct Batch {
        let through: UInt64
        let events: [ChangeEvent]
        let bytes: Int
    }

    private(set) var start: UInt64
    private(set) var head: UInt64
    private(set) var bytes = 0
    /// The start time of the last successful linearizable read.
    var confirmedAt: UInt64
    private var batches: Deque<Batch> = []

    init(at revision: UInt64, confirmedAt: UInt64) {
        (start, head, self.confirmedAt) = (revision, revision, confirmedAt)
    }

    /// Appends events that cover the revisions up to the one given in `through`, and advances `head` to that revision.
    ///
    /// The oldest events are then dropped until the tail fits in `bytesMax`.
    mutating func append(_ events: [ChangeEvent], through: UInt64, bytesMax: Int) {
        head = max(head, through)
        guard !events.isEmpty else { return }
        let size = events.reduce(0) { $0 + MemoryLayout<ChangeEvent>.stride + $1.pageBytes }
        batches.append(Batch(through: through, events: events, bytes: size))
        bytes += size
        while bytes > bytesMax, let oldest = batches.popFirst() {
            start = oldest.through
            bytes -= oldest.bytes
        }
    }

    /// Advances `revision` past the changes that do not match; returns it unchanged if it is outside the tail.
    func skip(from revision: UInt64, for filter: ChangeFilter) -> UInt64 {
        guard revision >= start, revision < head else { return revision }
        let first = batches.lastIndex { $0.through <= revision }.map { $0 + 1 } ?? 0
        for batch in batches[first...] {
            if let match = batch.events.first(where: { $0.revision > revision && filter.matches($0) }) {
                return match.revision - 1
            }
        }
        return head
    }
}

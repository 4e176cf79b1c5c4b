import DequeModule
import KVRequests

/// A cache of one shard's most recent changes, which all watches on this node share.
///
/// The cache omits values. It holds every change whose revision is greater than `start` and at most `head`. It can be
/// small, because it only has to cover the time between two consecutive queries of a watch.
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

    /// Appends new events, and drops the oldest events if the cache exceeds `bytesMax`.
    ///
    /// The `through` argument is the last revision that the new events cover.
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

    /// Returns the revision that a query reaches by skipping the cached changes that do not match its filter.
    ///
    /// If the cache does not cover the starting revision, nothing is skipped.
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

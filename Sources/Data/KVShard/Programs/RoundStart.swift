import KVBase
import KVCollections
import KVRequests

/// The state of an overlay before the current round, to which the overlay returns if a job is undone.
///
/// The store cannot supply that state, because the earlier rounds may not be applied yet. A round never overwrites the
/// arena's bytes from earlier rounds, so the arena needs no copy.
struct RoundStart {
    private let known: KnownRows
    private let records: [[UInt8]: [UInt8]?]
    private let arenaCount: Int
    private let earlierPages: PageChanges
    private let cleared: DatabaseSet
    private let arePagesCleared: Bool

    init(of entry: inout StagedEntry) {
        (known, records, arenaCount) = (entry.known, entry.records, entry.arena.count)
        earlierPages = entry.collections.earlierPages
        (cleared, arePagesCleared) = (entry.collections.cleared, entry.collections.arePagesCleared)
    }

    /// Discards all that the overlay has staged in this round.
    func restore(_ overlay: ShardStateMachine<some RowStore>, _ stamp: EntryStamp) {
        var arena = exchange(&overlay.entry.arena, with: [])
        arena.removeLast(arena.count - arenaCount)
        overlay.entry.begin(stamp, after: overlay.mark)
        (overlay.entry.known, overlay.entry.records, overlay.entry.arena) = (known, records, arena)
        overlay.entry.collections.earlierPages = earlierPages
        (overlay.entry.collections.cleared, overlay.entry.collections.arePagesCleared) = (cleared, arePagesCleared)
    }
}

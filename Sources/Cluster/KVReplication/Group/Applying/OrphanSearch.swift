import KVBase
import KVShard
import KVStorage

/// A leader's search for orphaned collections and long strings, and its position in each shard.
///
/// A worker runs each step on a copy.
struct OrphanSearch: Sendable {
    typealias Found = (shard: ShardID, epoch: Epoch, orphans: [Collector.Orphan])

    var isRunning = false
    /// Whether the last step left orphans behind; if so, the next step should follow soon.
    private(set) var hasBacklog = false
    /// Counts keys by type.
    ///
    /// Each step of the orphan search also counts some keys, in the same worker job.
    var census = TypeCensus()
    /// The next step starts at this shard, or at the first one after it.
    private var next = ShardID(0)
    private var collectors: [ShardID: Collector] = [:]
    /// The group's applied index in the last step.
    private var searchedIndex: LogIndex = 0
    /// Whether no shard had an orphan at `searchedIndex`.
    private var isClean = false
    /// The value of `census.passCount` when the group last changed.
    private var censusPasses = 0

    /// Whether all shards have been searched and counted from start to end since the entry `index` was applied.
    ///
    /// Counting takes two passes, because the first pass may have begun before that entry was applied.
    func isFinished(at index: LogIndex) -> Bool {
        index == searchedIndex && isClean && census.passCount >= censusPasses + 2
    }

    mutating func note(_ changes: ChangedKeys, in shard: PinnedShard<Tablet>) {
        collectors[shard.shard, default: Collector()].note(changes, through: shard.mark)
    }

    /// Searches as many shards as one budget allows, so that garbage does not wait for its shard's turn.
    ///
    /// - Precondition: the shards are in ascending order.
    mutating func step(over shards: [PinnedShard<Tablet>], applied: LogIndex) -> [Found] {
        if searchedIndex != applied { (searchedIndex, censusPasses) = (applied, census.passCount) }
        let first = shards.firstIndex { $0.shard >= next } ?? 0
        var (budget, found) = (Collector.Budget(), [Found]())
        hasBacklog = false
        for shard in shards[first...] + shards[..<first] where !budget.isSpent {
            var collector = collectors[shard.shard] ?? Collector()
            next = ShardID(shard.shard.rawValue + 1)
            // Client reads report an unreadable shard, so the search just moves on.
            guard let orphans = try? collector.step(shard, &budget) else { continue }
            collectors[shard.shard] = collector
            if !orphans.isEmpty { found.append((shard.shard, shard.mark.epoch, orphans)) }
            if collector.hasBacklog { (hasBacklog, next) = (true, shard.shard) }
            if budget.isSpent, !found.isEmpty, collector.isAtStart { hasBacklog = true }
        }
        isClean = shards.allSatisfy { (collectors[$0.shard] ?? Collector()).isClean(at: $0.mark) }
        return found
    }
}

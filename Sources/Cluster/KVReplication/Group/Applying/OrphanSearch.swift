import KVBase
import KVShard

/// Chooses the next shard that a leader searches for orphaned collections, and stores the search position for each
/// shard.
struct OrphanSearch {
    private(set) var isRunning = false
    /// Whether the last round found many orphans; if so, the next round searches the same shard.
    private(set) var hasBacklog = false
    /// Counts keys by type.
    ///
    /// Each round of the orphan search also counts some keys, in the same worker job.
    var census = TypeCensus()
    private var shardsVisited = 0
    private var collectors: [ShardID: Collector] = [:]
    /// The group's applied index and number of shards in the last round.
    private var searched: (index: LogIndex, shardCount: Int) = (0, 0)
    /// How often the search has reached the end of each shard since the group changed or an orphan was found.
    private var passes: [ShardID: Int] = [:]
    /// The value of `census.passCount` when the group last changed.
    private var censusPasses = 0

    /// Whether all shards have been searched and counted from start to end since the entry `index` was applied.
    ///
    /// This takes two passes, because the first pass may have begun before that entry was applied.
    func isFinished(at index: LogIndex) -> Bool {
        index == searched.index && passes.values.count { $0 >= 2 } == searched.shardCount
            && census.passCount >= censusPasses + 2
    }

    /// Starts a round and returns the index of its shard.
    mutating func beginRound(shardCount: Int, applied: LogIndex) -> Int {
        if searched != (applied, shardCount) {
            (searched, passes, censusPasses) = ((applied, shardCount), [:], census.passCount)
        }
        isRunning = true
        if !hasBacklog { shardsVisited += 1 }
        return shardsVisited % shardCount
    }

    func collector(of shard: ShardID) -> Collector { collectors[shard] ?? Collector() }

    /// Ends the round; `collector` is nil if the shard could not be read.
    mutating func endRound(in shard: ShardID, _ collector: Collector?, isClean: Bool) {
        if !isClean { passes[shard] = 0 } else if collector?.isAtStart == true { passes[shard, default: 0] += 1 }
        isRunning = false
        hasBacklog = collector?.hasBacklog ?? false
        if let collector { collectors[shard] = collector }
    }
}

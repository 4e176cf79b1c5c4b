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

    /// Starts a round and returns the index of its shard.
    mutating func beginRound(shardCount: Int) -> Int {
        isRunning = true
        if !hasBacklog { shardsVisited += 1 }
        return shardsVisited % shardCount
    }

    func collector(of shard: ShardID) -> Collector { collectors[shard] ?? Collector() }

    /// Ends the round; `collector` is nil if the shard could not be read.
    mutating func endRound(in shard: ShardID, _ collector: Collector?) {
        isRunning = false
        hasBacklog = collector?.hasBacklog ?? false
        if let collector { collectors[shard] = collector }
    }
}

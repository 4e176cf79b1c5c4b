import KVBase

/// Chooses the shard in which a leader looks for expired keys next, and remembers its position in each shard.
struct ExpirySweep {
    /// The result of one round.
    struct Findings {
        /// The position after the round.
        let sweeper: Sweeper
        let keys: [Sweeper.Expired]
        /// Whether the round reached the shard's last key.
        let isAtEnd: Bool
        /// The row keys of expired sessions and tokens.
        let records: [[UInt8]]
        /// The position among the collections after the round, and what was found there.
        var collector = Collector()
        var orphans: [Collector.Orphan] = []
    }

    private(set) var isRunning = false
    /// Whether the last round found so many keys that the next round stays in the same shard.
    private(set) var hasBacklog = false
    /// Advances along with the sweep, on the same worker.
    var census = TypeCensus()
    var due = DueKeys()
    private var shardsVisited = 0
    private var sweepers: [ShardID: Sweeper] = [:]
    private var collectors: [ShardID: Collector] = [:]

    /// Starts a round and returns the index of its shard.
    mutating func beginRound(shardCount: Int) -> Int {
        isRunning = true
        if !hasBacklog { shardsVisited += 1 }
        return shardsVisited % shardCount
    }

    func sweeper(of shard: ShardID) -> Sweeper { sweepers[shard] ?? Sweeper() }

    func collector(of shard: ShardID) -> Collector { collectors[shard] ?? Collector() }

    /// Ends the round; `findings` is nil if the shard could not be read.
    mutating func endRound(in shard: ShardID, _ findings: Findings?) {
        isRunning = false
        hasBacklog = false
        guard let findings else { return }
        sweepers[shard] = findings.sweeper
        collectors[shard] = findings.collector
        hasBacklog =
            (!findings.isAtEnd && findings.keys.count * 64 >= Sweeper.foundMax) || findings.collector.hasBacklog
    }
}

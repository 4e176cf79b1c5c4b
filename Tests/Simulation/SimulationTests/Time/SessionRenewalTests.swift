import KVBase
import KVClusterSimulation
import KVController
import KVNode
import KVRequests
import KVShard
import Testing

@Suite struct `the lifetime of a session` {
    /// A cluster of several groups, and a session with a lifetime of eight seconds.
    private struct Stage {
        static let life = Duration.seconds(8)

        let placed: ScriptedCluster
        private var sequence: UInt64 = 0

        init(seed: UInt64) throws {
            placed = try ScriptedCluster(seed: seed, nodes: 6, spares: 0) { $0.placement.shardsPerGroup = 2 }
            try placed.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
            _ = try placed.ask(NodeID(1)) { $0.submit(.openSession(7, lifeMilliseconds: 8_000), completion: $1) }.get()
        }

        func shard(of key: String) throws -> ShardID {
            try #require(placed.state.shardMap).shard(of: Slot(key: Array(key.utf8)))
        }

        func leader(of key: String) throws -> NodeID {
            try placed.leader(of: try #require(placed.state.shardMap).owner(of: try shard(of: key)).group)
        }

        /// Writes a key in the session, through another node each time, and returns whether the write succeeded.
        mutating func write(_ key: String) throws -> Bool {
            sequence += 1
            var batch = RequestBatch()
            Array(key.utf8).withUnsafeBytes { batch.put($0, $0, tag: 0) }
            batch.putLastInSession(SessionStamp(session: 7, sequence: sequence, lowestOutstanding: sequence))
            let node = placed.running[Int(sequence) % placed.running.count]
            return (try? placed.submit(batch, at: node)[0].get()) != nil
        }

        /// How many of 40 keys, which are spread over all shards, the session can write.
        mutating func writableCount() throws -> Int { try (0..<40).count { try write("key\($0)") } }
    }

    @Test(arguments: [Duration.milliseconds(300), .milliseconds(7_500)])
    func `is renewed in all shards by writes to one`(pause: Duration) throws {
        var stage = try Stage(seed: 1)
        for _ in 0..<3 * Int(Stage.life / pause) {
            let isWritten = try stage.write("busy")
            #expect(isWritten)
            try stage.placed.run(for: pause)
        }
        let count = try stage.writableCount()
        #expect(count == 40)
    }

    @Test func `is renewed although the leader dies after the last write`() throws {
        var stage = try Stage(seed: 2)
        try stage.placed.run(for: .milliseconds(1_200))
        let isWritten = try stage.write("busy")
        stage.placed.crash(try stage.leader(of: "busy"))
        try stage.placed.run(for: .milliseconds(7_500))
        let count = try stage.writableCount()
        #expect(isWritten && count == 40)
    }

    @Test func `is renewed in both halves of a split shard`() throws {
        var stage = try Stage(seed: 3)
        let shard = try stage.shard(of: "busy")
        try stage.placed.splitNow(shard)
        for _ in 0..<16 {
            _ = try stage.write("busy")
            try stage.placed.run(for: .seconds(1))
        }
        let count = try stage.writableCount()
        #expect(count == 40)
    }

    @Test func `ends in all shards once the session is idle`() throws {
        var stage = try Stage(seed: 4)
        let before = try stage.writableCount()
        try stage.placed.run(for: Stage.life * 5 / 4 + .milliseconds(200))
        let after = try stage.writableCount()
        #expect(before == 40 && after == 0)
    }

    @Test func `costs one renewal for many writes, and bounded memory`() {
        let (activity, shard) = (SessionActivity(countMax: 2), ShardID(1))
        for session in [1, 1, 1, 2, 3] as [UInt64] {
            activity.noteUse(of: session, in: shard, lifeMilliseconds: 8_000, idleMilliseconds: 0)
        }
        activity.noteRenewal(of: 2, in: shard)
        #expect(activity.takeDue(at: 1_400_000_000, limit: 10).isEmpty)
        #expect(activity.takeDue(at: 2_000_000_000, limit: 10).map(\.session) == [1])
        #expect(activity.firstDue == .max)
    }
}

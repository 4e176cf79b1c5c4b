import KVBase
import KVNode
import KVNodeCore
import KVOperations
import KVReplication
import KVRequests
import KVRouting
import KVShard
import KVSimulation
import KVTransport
import Testing

@testable import KVClusterSimulation

/// Checks pipelines of one-key scripts that alternate between the groups 2 and 3, and so are offered to the coordinator.
@Suite struct OptionalSequenceTests {
    private static let source = "return redis.call('incr', KEYS[1])"

    private let leader = ScriptedRedis.leader
    private let follower = ScriptedRedis.follower
    private let redis: ScriptedRedis
    private let pipeline: [String]
    private let expected: [RedisReply] = (0..<20).map { RedisReply.integer(1 + $0 / 2) }

    init() throws {
        redis = try ScriptedRedis(isDivided: true)
        let increment = try redis.load(Self.source)
        pipeline = (0..<10).flatMap { _ in ["\(increment) 1 d", "\(increment) 1 c"] }
        // Renew the lease of the loaded scripts, so that the pipeline needs no read.
        try redis.ask(["\(increment) 1 c", "DEL c"], at: follower)
    }

    private func counters() throws -> TransactionCounters {
        let measurements: NodeMeasurements = try redis.placed.ask(leader) { $0.measure(completion: $1) }
        return measurements.transactions
    }

    /// Whether a message has a wanted command of the coordinator.
    private static func has(_ message: PeerMessage, command isWanted: (RoundCommand) -> Bool) -> Bool {
        guard case .requests(let requests) = message else { return false }
        var batch = RequestBatch()
        _ = try? requests.payload.withUnsafeBytes { try ProxyFormat.decodeRequests($0, into: &batch) }
        return batch.items.contains { item in
            batch.withRequest(item) { RoundCommand(request: $0).map(isWanted) == true }
        }
    }

    @Test func `the scripts share a round, although the coordinator has never run them`() throws {
        try redis.placed.lead(GroupID(1), at: NodeID(3))
        try redis.placed.run(for: .milliseconds(100))
        #expect(try redis.ask(pipeline, at: follower) == expected)
        #expect(redis.sequencedCount == 20)
        #expect(redis.sequenceCount("complete") == 1)
    }

    @Test func `a listing does not miss an earlier script's key after a later one was visible`() throws {
        try redis.placed.lead(GroupID(3), at: NodeID(3))
        try redis.placed.run(for: .milliseconds(100))
        redis.placed.hold { Self.has($0.message) { if case .finish = $0.step { true } else { false } } }
        redis.send(pipeline, at: follower)
        try redis.placed.run(for: .milliseconds(25))
        // A stale listing shows that the round is half applied.
        let stale: Result<ScanPage, ServiceError> = try redis.placed.ask(leader) {
            $0.scan(ScanRequest(limit: 100, keysOnly: true, consistency: .stale), completion: $1)
        }
        #expect(try stale.get().rows.count { $0.key.count == 1 } == 1)
        #expect(try redis.ask(["KEYS ?"], at: leader)[0].elements?.count == 2)
        redis.placed.release()
        #expect(try redis.replies(at: follower) == expected)
    }

    @Test func `a long script leaves the sequence, and runs at its group`() throws {
        let long = try redis.load("for i = 1, 3000000 do end return redis.call('incr', KEYS[1])")
        let replies = try redis.ask(pipeline + ["\(long) 1 c", "GET c"], at: follower)
        #expect(replies[20] == .integer(11) && replies[21].text == "11")
        #expect(redis.sequencedCount == 20)
    }

    @Test func `a busy coordinator declines them, and they run at their groups`() throws {
        let third = NodeID(3)
        try redis.placed.lead(GroupID(3), at: third)
        try redis.placed.run(for: .milliseconds(100))
        redis.placed.hold { Self.has($0.message) { _ in true } }
        // The first request's round stalls, so the second fills the queue.
        for (node, value) in [(leader, "short"), (third, String(repeating: "x", count: 70_000))] {
            redis.send(["MULTI", "SET c{c} \(value)", "SET d{d} 1", "EXEC"], at: node)
            try redis.placed.run(for: .milliseconds(10))
        }
        redis.send(pipeline, at: follower)
        try redis.placed.run(for: .milliseconds(10))
        #expect(try counters().declinedOptionalSequences == 1)
        redis.placed.release()
        #expect(try redis.replies(at: follower) == expected)
        for node in [leader, third] { #expect(try redis.replies(at: node)[3].elements?.count == 2) }
    }

    @Test func `the setting keeps them away from the coordinator`() throws {
        let apart = try ScriptedRedis(isDivided: true, coordinatesPipelines: false)
        _ = try apart.load(Self.source)
        #expect(try apart.ask(pipeline, at: follower) == expected)
        let measurements: NodeMeasurements = try apart.placed.ask(leader) { $0.measure(completion: $1) }
        #expect(measurements.transactions == TransactionCounters())
    }

    /// Without a pause, the coordinator still believes that it leads.
    @Test(arguments: [0, 1_000]) func `the scripts work while the group of shard 0 is down`(
        pauseMilliseconds: Int
    ) throws {
        for node in redis.placed.running { redis.placed.deafen(node, to: GroupID(1), for: .seconds(60)) }
        try redis.placed.run(for: .milliseconds(pauseMilliseconds))
        #expect(try redis.ask(pipeline, at: follower) == expected)
        #expect(try counters().committedOptionalSequences == 0)
        let inShardZero = try redis.ask(["GET b"], at: follower)[0]
        #expect(inShardZero.isRefusal, "\(inShardZero)")
    }

    @Test func `if one of their groups is down, only its scripts fail`() throws {
        for node in redis.placed.running { redis.placed.deafen(node, to: GroupID(3), for: .seconds(60)) }
        let replies = try redis.ask(Array(pipeline.prefix(8)), at: follower)
        #expect([replies[1], replies[3], replies[5], replies[7]] == (1...4).map { RedisReply.integer($0) })
        #expect(try counters().declinedOptionalSequences == 1)
    }
}

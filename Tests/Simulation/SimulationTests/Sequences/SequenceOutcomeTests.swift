import KVBase
import KVController
import KVNode
import KVNodeCore
import KVOperations
import KVRequests
import KVSimulation
import KVTransport
import Testing

@testable import KVClusterSimulation

/// Checks the replies and effects of sequences that meet errors, faults and older nodes.
@Suite struct SequenceOutcomeTests {
    private let leader = ScriptedRedis.leader
    private let follower = ScriptedRedis.follower

    /// Returns a command that lacks only its key, and increments that key in a script which the leader knows.
    private func loadIncrement(_ redis: ScriptedRedis) throws -> String {
        let command = try redis.load("return redis.call('incr', KEYS[1])") + " 1"
        try redis.ask(["\(command) first", "\(command) first"], at: follower)
        return command
    }

    private func integers(_ numbers: ClosedRange<Int>) -> [RedisReply] { numbers.map { RedisReply.integer($0) } }

    @Test func `commands may follow an XREADGROUP, whose notes have no reply`() throws {
        let redis = try ScriptedRedis()
        try redis.ask(["XGROUP CREATE x g 0 MKSTREAM", "XGROUP CREATE y g 0 MKSTREAM"], at: leader)
        for streams in ["x >", "x y > >"] {
            let read = "XREADGROUP GROUP g c STREAMS \(streams)"
            let replies = try redis.ask(["SET n 1", read, "STRLEN n", "INCR n", read, "EXISTS n n n"], at: follower)
            #expect([replies[2], replies[3], replies[5]] == integers(1...3))
        }
    }

    @Test func `a pipelined pop does not overtake a blocked client`() throws {
        let redis = try ScriptedRedis()
        redis.send(["BLPOP q 0"], at: follower)
        // A new leader first waits for the blocked clients of its predecessor.
        try redis.placed.run(for: .milliseconds(600))
        let replies = try redis.ask(["RPUSH q a", "LLEN q", "LPOP q"], at: leader)
        #expect(replies[1] == .integer(0))
        #expect(try redis.replies(at: follower).first?.element(1).description == "a")
    }

    @Test func `a failing script or NOSCRIPT fails only its own command, and a size limit stops later writes`() throws {
        let redis = try ScriptedRedis()
        let increment = try loadIncrement(redis) + " n"
        let failing = try redis.load("redis.call('incr', KEYS[1] .. '-tries') error('on purpose')")
        let large = try redis.load("redis.call('incr', KEYS[1]) return redis.call('srandmember', KEYS[2], '-20000000')")
        let unknown = "EVALSHA " + String(repeating: "0", count: 40)
        try redis.ask(["SADD members m"], at: leader)

        /// Runs a command between two increments and three more, and returns its reply and those of the three.
        func replies(from command: String, at node: NodeID) throws -> (own: RedisReply, later: [RedisReply]) {
            try redis.ask(["DEL n"], at: node)
            let countBefore = redis.sequencedCount
            let replies = try redis.ask([increment, "INCR n", command, increment, "INCR n", increment], at: node)
            #expect(Array(replies[..<2]) == integers(1...2), "\(command)")
            #expect(redis.sequencedCount > countBefore, "\(command)")
            return (replies[2], Array(replies[3...]))
        }
        for node in [leader, follower] {
            let failed = try replies(from: "\(failing) 1 n", at: node)
            #expect(failed.own.description.contains("on purpose"))
            #expect(failed.later == integers(3...5))
            let missing = try replies(from: "\(unknown) 1 n", at: node)
            #expect(missing.own.description.hasPrefix("-NOSCRIPT"))
            #expect(missing.later == integers(3...5))
            let limited = try replies(from: "\(large) 2 n members", at: node)
            #expect(limited.own.isAtLimit, "\(limited)")
            #expect(limited.later.map(\.followsFailure) == [true, true, true], "\(limited)")
            #expect(try redis.ask(["GET n"], at: node)[0].text == "2")
        }
        #expect(try redis.ask(["INCR n-tries"], at: leader) == [.integer(3)])
    }

    /// With the small pages, the value is read in parts.
    @Test(arguments: [6, 13]) func `a long GET gets its value before the DEL behind it runs`(pageShift: Int) throws {
        let pageSize = try #require(StringPageSize(shift: UInt8(pageShift)))
        let redis = try ScriptedRedis { $0.limits = RequestLimits(pageSize: pageSize) }
        let increment = try loadIncrement(redis) + " n"
        let value = ShortForm.run(from: 128, count: 70_000)
        let expected: [RedisReply] = [.integer(1), .bulk(value), .integer(1), .integer(2), .null]
        for node in [leader, follower] {
            try redis.ask(["DEL n", "SET long \(value)"], at: node)
            let stopsBefore = redis.sequenceCount("stopped")
            let replies = try redis.ask([increment, "GET long", "DEL long", increment, "GET long"], at: node)
            #expect(replies == expected)
            #expect(redis.sequenceCount("stopped") > stopsBefore)
        }
    }

    @Test(arguments: [true, false]) func `nothing is sent again if the leader dies within a sequence`(
        commits: Bool
    ) throws {
        let redis = try ScriptedRedis()
        let increment = try loadIncrement(redis) + " n"
        // Renew the lease of the loaded scripts, so that the pipeline needs no read.
        try redis.placed.run(for: .milliseconds(200))
        try redis.ask([increment], at: follower)
        redis.placed.hold { held in
            if case .raft = held.message { return false }
            return held.from == ScriptedRedis.leader
        }
        redis.placed.cluster.network.losesEntries = !commits
        redis.send([increment, "INCR n", increment, "INCR n"], at: follower)
        try redis.placed.run(for: .milliseconds(50))
        redis.placed.crash(leader)
        redis.placed.cluster.network.losesEntries = false
        let known = try redis.replies(at: follower).filter { !$0.isUnknownOutcome }
        #expect(known.isEmpty)
        #expect(redis.sequenceCount("failed") == 1)
        try redis.placed.run(for: .seconds(2))
        let stored = try redis.ask(["GET n"], at: follower)[0].text
        #expect(stored == (commits ? "5" : "1"))
    }

    @Test func `transactions across groups run as one job of the coordinator`() throws {
        let redis = try ScriptedRedis(isDivided: true)
        let commands: [String] = (1...20).flatMap { _ in ["MULTI", "INCR c", "INCR d", "EXEC"] }
        let results = try redis.ask(commands, at: follower).compactMap(\.elements)
        let expected: [[RedisReply]] = integers(1...20).map { [$0, $0] }
        #expect(results == expected)
        let measurements: NodeMeasurements = try redis.placed.ask(leader) { $0.measure(completion: $1) }
        #expect(measurements.transactions.jobs == 1)
        #expect(redis.sequencedCount == 20)
    }

    @Test func `a transaction carries each script's source once`() throws {
        let redis = try ScriptedRedis()
        let padding = String(repeating: "x", count: 5_000)
        let increment = try redis.load("return redis.call('incr', KEYS[1]) -- \(padding)") + " 1 n"
        var forwardedBytes = 0
        redis.placed.hold { held in
            if case .requests(let requests) = held.message { forwardedBytes += requests.payload.count }
            return false
        }
        let replies = try redis.ask(["MULTI"] + Array(repeating: increment, count: 10) + ["EXEC"], at: follower)
        #expect(replies.last?.elements == integers(1...10))
        #expect(forwardedBytes / padding.count == 1)
    }
}

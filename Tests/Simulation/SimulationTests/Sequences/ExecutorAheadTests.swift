import KVBase
import KVEnvironment
import KVNode
import KVNodeCore
import KVReplication
import KVRequests
import KVService
import KVSimulation
import Testing

@testable import KVClusterSimulation
@testable import KVOperations

/// Checks rounds of the leader executor that begin before earlier entries are committed, or log no entry.
@Suite struct ExecutorAheadTests {
    private let leader = ScriptedRedis.leader
    private let follower = ScriptedRedis.follower
    /// This pipeline travels as a sequence, and changes nothing.
    private let reading = ["DEL none", "GET n", "DEL none", "GET n"]
    private let increment = ["MULTI", "INCR n", "INCR m", "EXEC"]

    private func group(of redis: ScriptedRedis) throws -> GroupReplica {
        let replicas = try redis.placed.node(leader).hostedReplicas.filter { $0.id != .controller }
        return try #require(replicas.first)
    }

    /// Sends a write and a read to the leader, without waiting for them.
    private func disturb(_ redis: ScriptedRedis, _ number: Int) {
        var batch = RequestBatch()
        Array("plain".utf8).withUnsafeBytes { key in
            Array("\(number)".utf8).withUnsafeBytes { batch.put(key, $0, tag: 0) }
            batch.get(key, tag: 1)
        }
        redis.placed.send(batch, at: leader, to: CallbackSink { if let error = $0.error { Issue.record(error) } })
    }

    @Test func `under a mixed load, a transaction and a read each wait for one round trip`() throws {
        let redis = try ScriptedRedis()
        redis.placed.separate([leader], byRoundTrip: .milliseconds(20))
        var number = 0
        for commands in [increment, ["GET n"]] {
            // A transaction begins a series of rounds, which the writes must not end.
            redis.send(increment, at: follower)
            try redis.placed.run(for: .milliseconds(12))
            for _ in 0..<12 {
                number += 1
                disturb(redis, number)
                try redis.placed.run(for: .milliseconds(4))
            }
            let start = redis.placed.world.now
            try redis.ask(commands, at: leader)
            #expect(redis.placed.world.now - start <= 24_000_000, "\(commands)")
            _ = try redis.replies(at: follower)
        }
        #expect(try group(of: redis).plainWritesInRounds >= 12)
        #expect(try redis.ask(["GET plain", "GET n"], at: follower).map(\.text) == ["24", "3"])
    }

    @Test func `a round that changes nothing logs no entry`() throws {
        let redis = try ScriptedRedis()
        try redis.ask(["SET n 1 EX 600"], at: leader)
        let group = try group(of: redis)
        let lastIndex = group.lastIndex
        for node in [leader, follower] { #expect(try redis.ask(reading, at: node).last?.text == "1") }
        #expect(group.lastIndex == lastIndex && group.unloggedPrograms == 2)
    }

    @Test(arguments: [false, true]) func `such a round does not return a write that is lost`(hasBug: Bool) throws {
        let redis = try ScriptedRedis { if hasBug { $0.group.plantedBugs = [.answersFromUncommittedRound] } }
        try redis.ask(increment, at: leader)
        redis.placed.cluster.network.losesEntries = true
        redis.send(increment, at: leader)
        try redis.placed.run(for: .milliseconds(10))
        redis.send(reading, at: follower)
        try redis.placed.run(for: .milliseconds(30))
        redis.placed.crash(leader)
        try redis.placed.run(for: .milliseconds(10))
        redis.placed.cluster.network.losesEntries = false
        let seen = try redis.replies(at: follower).compactMap(\.text)
        try redis.placed.run(for: .seconds(2))
        #expect(try redis.ask(["GET n"], at: follower)[0].text == "1")
        #expect(seen.contains("2") == hasBug)
    }

    @Test(arguments: [false, true]) func `a key that such a round found expired stays expired`(hasBug: Bool) throws {
        let redis = try ScriptedRedis { if hasBug { $0.group.plantedBugs = [.leavesExpiryUnlogged] } }
        try redis.ask(["SET n 1 EX 30"], at: leader)
        let clock = try #require(try redis.placed.node(leader).steadyClock as? SteadyClock)
        clock.set(clock.hostOffset + 40_000)
        #expect(try redis.ask(reading, at: leader).last == .null)
        redis.placed.crash(leader)
        try redis.placed.run(for: .seconds(2))
        #expect(try redis.ask(["GET n"], at: follower)[0].text == (hasBug ? "1" : nil))
    }
}

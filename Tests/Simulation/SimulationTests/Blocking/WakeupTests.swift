import KVBase
import KVNode
import KVReplication
import KVSimulation
import Testing

@testable import KVClusterSimulation
@testable import KVOperations

/// Checks that a blocked client is served right after the command that fills its key, as in Redis.
@Suite struct WakeupTests {
    private let leader = ScriptedRedis.leader
    private let waiter = ScriptedRedis.follower
    private let other = NodeID(3)

    /// A blocking command, a pipeline, its last reply, and the blocked client's reply.
    private static let cases: [(wait: String, pipeline: String, last: String, woken: String)] = [
        ("BLPOP q 0", "RPUSH q a, LPOP q", "nil", "[q a]"),
        ("BLPOP q 0", "RPUSH q a, LPUSH q b", ":1", "[q a]"),
        ("BLPOP q 0", "MULTI, RPUSH q a, EXEC, LPOP q", "nil", "[q a]"),
        ("BLPOP q 0", "MULTI, RPUSH q a, EXEC, LLEN q", ":0", "[q a]"),
        ("BLPOP q 0", "MULTI, RPUSH q a, LPOP q, EXEC, RPUSH q b, DEL q", ":0", "[q b]"),
        ("BLPOP q 0", "EVAL return(redis.call('rpush',KEYS[1],'a')) 1 q, LPOP q", "nil", "[q a]"),
        ("BLPOP q 0", "EVAL return(redis.call('rpush','q','a')) 0, LRANGE q 0 -1", "[]", "[q a]"),
        ("BLPOP q 0", "RPUSH s a, LMOVE s q LEFT LEFT, LPOP q", "nil", "[q a]"),
        ("BLPOP q 0", "RPUSH s a, RENAME s q, DEL q", ":0", "[q a]"),
        ("BLPOP {t}q 0", "RPUSH {t}s a, RENAME {t}s {t}q, DEL {t}q", ":0", "[{t}q a]"),
        ("BLPOP {t}q 0", "SADD {t}s 1, SORT {t}s STORE {t}q, DEL {t}q", ":0", "[{t}q 1]"),
        ("BLPOP p q 0", "SET x 1, RPUSH q a, RPUSH p b, LPOP q", "nil", "[q a]"),
        ("BLPOP p q 0", "MULTI, RPUSH q a, RPUSH p b, EXEC, LPOP p", "nil", "[p b]"),
        ("BLMPOP 0 1 q LEFT COUNT 2", "RPUSH q a b c, LPOP q", "c", "[q [a b]]"),
        ("BLMOVE q d LEFT LEFT 0", "RPUSH q a, LPOP q, LPOP d", "a", "a"),
        ("BZPOPMIN z 0", "ZINCRBY z 1 a, ZREM z a", ":0", "[z a 1]"),
        ("BZPOPMAX z 0", "ZADD z 1 a 2 b, ZPOPMAX z", "[a 1]", "[z b 2]"),
        ("XREAD BLOCK 0 STREAMS l $", "XADD l 1 f v, DEL l", ":1", "[[l [[1-0 [f v]]]]]"),
        (
            "XREADGROUP GROUP g c BLOCK 0 STREAMS x >", "XADD x 1 f v, XREADGROUP GROUP g d COUNT 1 STREAMS x >", "nil",
            "[[x [[1-0 [f v]]]]]"
        ),
        (
            "XREADGROUP GROUP g c BLOCK 0 STREAMS x y > >",
            "MULTI, XADD y 1 f v, XADD x 2 f v, EXEC, XREADGROUP GROUP g d STREAMS x y > >", "nil",
            "[[x [[2-0 [f v]]]] [y [[1-0 [f v]]]]]"
        ),
    ]

    private func settledCluster(isDivided: Bool = false) throws -> ScriptedRedis {
        let redis = try ScriptedRedis(isDivided: isDivided)
        // A new leader first waits for the blocked clients of its predecessor.
        try redis.placed.run(for: .milliseconds(600))
        return redis
    }

    private func block(_ command: String, at node: NodeID, in redis: ScriptedRedis) throws {
        redis.send([command], at: node)
        try redis.placed.run(for: .milliseconds(50))
    }

    @Test(arguments: [1, 3]) func `later commands of a pipeline do not find a blocked client's element`(
        node: Int
    ) throws {
        let (redis, pusher) = (try settledCluster(), node == 1 ? leader : other)
        for (wait, pipeline, last, woken) in Self.cases {
            try redis.ask(["FLUSHALL", "XGROUP CREATE x g $ MKSTREAM", "XGROUP CREATE y g $ MKSTREAM"], at: pusher)
            try block(wait, at: waiter, in: redis)
            let replies = try redis.ask(pipeline.split(separator: ", ").map(String.init), at: pusher)
            try #require(replies.last?.description == last, "\(wait); \(pipeline)")
            #expect(try redis.replies(at: waiter).first?.description == woken, "\(wait); \(pipeline)")
        }
    }

    @Test func `an element that one blocked client moves wakes the next client`() throws {
        let redis = try settledCluster()
        try block("BLMOVE q d LEFT LEFT 0", at: waiter, in: redis)
        try block("BLPOP d 0", at: other, in: redis)
        #expect(try redis.ask(["RPUSH q a", "DEL q d"], at: leader).last == .integer(0))
        #expect(try (redis.replies(at: waiter) + redis.replies(at: other)).map(\.description) == ["a", "[d a]"])
    }

    @Test(arguments: [["RPUSH q a"], ["MULTI", "RPUSH q a", "EXEC"]])
    func `pushes share one entry with the pops of waiting workers`(push: [String]) throws {
        let redis = try settledCluster()
        try block("BLMOVE q d LEFT LEFT 0", at: waiter, in: redis)
        try block("BLPOP q 0", at: other, in: redis)
        let group = try #require(redis.placed.node(leader).hostedReplicas.first { $0.id != .controller })
        let before = group.lastIndex
        let replies = try redis.ask(Array(repeatElement(push, count: 10).joined()) + ["LLEN q"], at: leader)
        #expect(replies.last == .integer(8) && group.lastIndex == before + 1)
    }

    @Test func `a write that cannot run in a round keeps its place among the pushes`() throws {
        let redis = try settledCluster()
        try redis.ask(["SET n 999999999999999999999"], at: leader)
        try block("BLPOP q 0", at: waiter, in: redis)
        try block("BLPOP q 0", at: other, in: redis)
        let replies = try redis.ask(["RPUSH q a", "INCRBYFLOAT n 5", "LPOP q", "RPUSH q b", "LPOP q"], at: leader)
        #expect(replies[1].errorLine != nil && replies.dropFirst(2) == [.null, .integer(1), .null])
        #expect(try (redis.replies(at: waiter) + redis.replies(at: other)).map(\.description) == ["[q a]", "[q b]"])
    }

    @Test(arguments: [
        ("BLPOP q 0", "RPUSH q a b", "LRANGE q 0 -1"), ("BZPOPMIN q 0", "ZADD q 1 a 2 b", "ZRANGE q 0 -1"),
    ])
    func `a push directly behind CLIENT KILL loses no element`(wait: String, push: String, read: String) throws {
        let redis = try settledCluster()
        redis.shareClients()
        let id = try #require(redis.ask(["CLIENT ID"], at: waiter).first?.description.dropFirst())
        try block(wait, at: waiter, in: redis)
        // The push reaches the leader before the waiter's node can end the wait.
        redis.send([push], at: leader)
        #expect(try redis.ask(["CLIENT KILL ID \(id)"], at: other) == [.integer(1)])
        try redis.placed.run(for: .milliseconds(100))
        #expect(try redis.ask([read], at: other).map(\.description) == ["[a b]"])
    }

    @Test func `a woken XREADGROUP reads its streams in all groups`() throws {
        let redis = try settledCluster(isDivided: true)
        try redis.ask(["b", "c", "d"].map { "XGROUP CREATE \($0) g $ MKSTREAM" }, at: leader)
        try block("XREADGROUP GROUP g c BLOCK 0 STREAMS b c d > > >", at: waiter, in: redis)
        try redis.ask(["MULTI", "XADD d 1 f v", "XADD c 2 f v", "EXEC"], at: leader)
        #expect(try redis.replies(at: waiter).first?.description == "[[c [[2-0 [f v]]]] [d [[1-0 [f v]]]]]")
    }
}

import KVBase
import KVSimulation
import Testing

@testable import KVClusterSimulation

/// Checks that a connection's messages keep their order, although scripts publish at the leader.
@Suite struct MessageOrderTests {
    private let publisher = ScriptedRedis.follower
    private let subscriber = NodeID(3)

    private func script(_ message: Int, keys: String = "1 b") -> String {
        // Only spaces separate the words of a command.
        let source = "for\t_,key\tin\tipairs(KEYS)do\tredis.call('incr',key)end;redis.call('publish','news',ARGV[1])"
        return "EVAL \(source) \(keys) \(message)"
    }

    /// Sends a pipeline while one node's link to the subscriber is slow, and returns the messages in their order.
    private func messages(
        of pipeline: [String],
        count: Int,
        delaying slow: NodeID,
        isDivided: Bool = false
    ) throws -> [String] {
        let redis = try ScriptedRedis(isDivided: isDivided)
        try redis.ask(["SUBSCRIBE news"], at: subscriber)
        redis.placed.hold { [subscriber] in $0.from == slow && $0.to == subscriber }
        redis.send(pipeline, at: publisher)
        try redis.placed.run(for: .milliseconds(40))
        redis.placed.release()
        #expect(try redis.replies(at: publisher).allSatisfy { $0.errorLine == nil })
        return try redis.pushes(count, at: subscriber).map { $0.element(2).description }
    }

    @Test(arguments: [ScriptedRedis.leader, ScriptedRedis.follower]) func `scripts and PUBLISH keep their order`(
        slow: NodeID
    ) throws {
        let pipeline = ["PUBLISH news 1", script(2), "PUBLISH news 3", script(4), script(5, keys: "0"), script(6)]
        #expect(try messages(of: pipeline, count: 6, delaying: slow) == (1...6).map(String.init))
    }

    @Test(arguments: [ScriptedRedis.leader, ScriptedRedis.follower])
    func `a transaction's messages keep their order around its scripts`(slow: NodeID) throws {
        let pipeline = [
            "MULTI", "SET x 1", "PUBLISH news 1", "EXEC",
            "MULTI", "PUBLISH news 2", script(3), "PUBLISH news 4", script(5), "PUBLISH news 6", "EXEC", script(7),
        ]
        #expect(try messages(of: pipeline, count: 7, delaying: slow) == (1...7).map(String.init))
    }

    @Test(arguments: [
        ["SET k 1", "PUBLISH news 1"], ["PUBLISH news 1", "HSET h f 1", "GET k"],
        ["SELECT 1", "SET k 1", "PUBLISH news 1"],
    ])
    func `the messages of two connections' transactions follow the order of the commits`(first: [String]) throws {
        let redis = try ScriptedRedis()
        try redis.ask(["SUBSCRIBE news"], at: subscriber)
        redis.placed.hold { [publisher, subscriber] in $0.from == publisher && $0.to == subscriber }
        #expect(try redis.ask(["MULTI"] + first + ["EXEC"], at: publisher).last?.elements?.count == first.count)
        try redis.ask(["MULTI", "SET k 2", "PUBLISH news 2", "EXEC"], at: ScriptedRedis.leader)
        try redis.placed.run(for: .milliseconds(40))
        redis.placed.release()
        #expect(try redis.pushes(2, at: subscriber).map { $0.element(2).description } == ["1", "2"])
    }

    @Test(arguments: [["PUBLISH news 1"], ["SET k 1", "PUBLISH news 1"], ["MULTI", "PUBLISH news 1", "EXEC"]])
    func `PUBLISH is answered only once the subscriber's node has the message`(pipeline: [String]) throws {
        let redis = try ScriptedRedis()
        try redis.ask(["SUBSCRIBE news"], at: subscriber)
        redis.placed.hold { [publisher, subscriber] in $0.from == publisher && $0.to == subscriber }
        redis.send(pipeline, at: publisher)
        redis.placed.world.after(40_000_000) { redis.placed.release() }
        _ = try redis.replies(at: publisher)
        #expect(try redis.ask(["UNSUBSCRIBE news"], at: subscriber).first?.element(0) == .bulk("message"))
    }

    @Test func `a pipeline of writes and messages does not wait for each message`() throws {
        let redis = try ScriptedRedis()
        try redis.ask(["SUBSCRIBE news"], at: subscriber)
        redis.placed.hold { [publisher, subscriber] in $0.from == publisher && $0.to == subscriber }
        redis.send(["PUBLISH news 1", "INCR n", "PUBLISH news 2", "INCR n"], at: publisher)
        try redis.placed.run(for: .milliseconds(40))
        #expect(try redis.ask(["GET n"], at: ScriptedRedis.leader) == [.bulk("2")])
        redis.placed.release()
        #expect(try redis.replies(at: publisher) == [1, 1, 1, 2].map(RedisReply.integer))
    }

    @Test(arguments: [
        ["MULTI", "INCR b", "PUBLISH news 1", "EXEC"],
        ["EVAL redis.call('incr',KEYS[1]);redis.call('publish','news',1) 1 b"],
    ])
    func `a message follows the keyspace event of the write before it`(pipeline: [String]) throws {
        let redis = try ScriptedRedis()
        try redis.ask(["CONFIG SET notify-keyspace-events KA"], at: ScriptedRedis.leader)
        try redis.ask(["SUBSCRIBE news", "SUBSCRIBE __keyspace@0__:b"], at: subscriber)
        try redis.ask(pipeline, at: publisher)
        #expect(try redis.pushes(2, at: subscriber).map { $0.element(2).description } == ["incrby", "1"])
    }

    @Test func `a script at the coordinator is not overtaken`() throws {
        let pipeline = [script(1, keys: "2 b c"), "PUBLISH news 2"]
        #expect(try messages(of: pipeline, count: 2, delaying: ScriptedRedis.leader, isDivided: true) == ["1", "2"])
    }

    @Test(arguments: [true, false]) func `a frozen subscriber's node does not make a publisher fail`(
        isScript: Bool
    ) throws {
        let publish = { isScript ? script($0) : "PUBLISH news \($0)" }
        let redis = try ScriptedRedis()
        try redis.ask(["SUBSCRIBE news"], at: subscriber)
        redis.placed.pause(subscriber)
        #expect(try redis.ask([publish(1)], at: publisher)[0].errorLine == nil)
        let start = redis.placed.world.now
        #expect(try redis.ask([publish(2)], at: publisher)[0].errorLine == nil)
        #expect(redis.placed.world.now - start < 50_000_000)
    }
}

import KVBase
import KVSimulation
import Testing

@testable import KVClusterSimulation

/// Checks that the data stands still once CLIENT PAUSE or KILL is answered, as in Redis.
@Suite struct StoppedClientTests {
    @Test(
        arguments: ["CLIENT PAUSE 5000 WRITE", "CLIENT KILL TYPE normal"],
        ["INCR n", "EVAL return(redis.call('incr',KEYS[1])) 1 n"]
    )
    func `a write that has begun takes effect before the order is answered`(order: String, write: String) throws {
        let (redis, writer, other) = (try ScriptedRedis(), ScriptedRedis.follower, NodeID(3))
        redis.shareClients()
        redis.placed.hold { $0.from == writer && $0.to == ScriptedRedis.leader }
        redis.send([write], at: writer)
        try redis.placed.run(for: .milliseconds(5))
        redis.send([order, "GET n"], at: other)
        try redis.placed.run(for: .milliseconds(40))
        redis.placed.release()
        let start = redis.placed.world.now
        #expect(try redis.replies(at: other).last == .bulk("1"))
        #expect(redis.placed.world.now - start < 100_000_000)
    }
}

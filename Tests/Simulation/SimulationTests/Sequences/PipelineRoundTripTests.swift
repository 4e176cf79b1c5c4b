import KVBase
import KVSimulation
import Testing

@testable import KVClusterSimulation

/// Counts, in simulated time, the round trips between nodes for which a pipeline of 100 repetitions waits.
@Suite struct PipelineRoundTripTests {
    /// The commands of one repetition, given its number.
    private typealias Shape = (Int) -> [String]

    private static let roundTripNanoseconds = 20_000_000
    /// The share of a round trip that syncs and the polling for replies may add.
    private static let localShare = 0.25

    @Test func `with one group, any pipeline waits for a few round trips`() throws {
        let redis = try ScriptedRedis()
        try check(shapes(redis) + shapesThatKeepOrderAcrossGroups(redis), on: redis, leaderMax: 3, followerMax: 6)
    }

    @Test func `with three groups, any pipeline waits for a few more`() throws {
        let redis = try ScriptedRedis(isDivided: true)
        try check(shapes(redis) + shapesThatKeepOrderAcrossGroups(redis), on: redis, leaderMax: 15, followerMax: 20)
    }

    private func shapes(_ redis: ScriptedRedis) throws -> [Shape] {
        // In `ShortForm`, `^7e` is a tilde.
        let job = try redis.load(
            """
            local id = redis.call('incr', KEYS[1])
            redis.call('hset', 'job:' .. id, 'data', 'x')
            redis.call('lpush', KEYS[2], id)
            redis.call('xadd', KEYS[3], 'maxlen', '^7e', 1000, '*', 'id', id)
            return id
            """
        )
        let slidingWindow: Shape = { number in
            let key = "z:\(number)"
            return [
                "MULTI", "ZREMRANGEBYSCORE \(key) 0 5", "ZADD \(key) 9 a", "ZCARD \(key)", "EXPIRE \(key) 600", "EXEC",
            ]
        }
        return [
            { ["SET s:\($0) v"] },
            { ["GET s:\($0)"] },
            { ["SET s:\($0) v", "GET s:\($0)"] },
            { ["HSET h:\($0) f v", "HGETALL h:\($0)"] },
            { ["MULTI", "INCR n:\($0)", "EXPIRE n:\($0) 600", "EXEC"] },
            slidingWindow,
            // In a divided cluster, the fixed keys of these two are in different groups.
            { ["MULTI", "HSET t:\($0) f v", "SADD queues q", "LPUSH queue \($0)", "EXEC"] },
            { _ in ["\(job) 3 q:id q:wait q:events"] },
        ]
    }

    /// Without the coordinator, each change of group would cost a commit.
    private func shapesThatKeepOrderAcrossGroups(_ redis: ScriptedRedis) throws -> [Shape] {
        let limit = try redis.load(
            "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('expire', KEYS[1], 600) end return n"
        )
        let peek = try redis.load("return redis.call('hget', KEYS[1], 'f')")
        return [
            { ["\(limit) 1 m:\($0)"] },
            { ["\(peek) 1 h:\($0)"] },
            { ["SET s:\($0) v", "MGET s:\($0) s:1 s:2"] },
            { ["SET a:\($0) v", "RENAME a:\($0) b:\($0)"] },
            { ["SET s:\($0) v", "PUBLISH news \($0)"] },
            { ["\(limit) 1 m:\($0)", "GET s:\($0)", "HGETALL h:\($0)", "EXPIRE s:\($0) 600"] },
        ]
    }

    private func check(_ shapes: [Shape], on redis: ScriptedRedis, leaderMax: Double, followerMax: Double) throws {
        redis.placed.separate([ScriptedRedis.leader], byRoundTrip: .nanoseconds(Self.roundTripNanoseconds))
        for shape in shapes {
            for (node, roundTripsMax) in [(ScriptedRedis.leader, leaderMax), (ScriptedRedis.follower, followerMax)] {
                // The first use of a script may have to carry its source to the leader.
                try redis.ask(shape(0) + shape(1), at: node)
                try redis.placed.run(for: .milliseconds(50))
                let start = redis.placed.world.now
                let errors = try redis.ask((0..<100).flatMap(shape), at: node).compactMap(\.errorLine)
                let roundTrips = Double(redis.placed.world.now - start) / Double(Self.roundTripNanoseconds)
                #expect(errors.isEmpty, "\(shape(0)) at node \(node)")
                #expect(roundTrips <= roundTripsMax + Self.localShare, "\(shape(0)) at node \(node)")
            }
        }
    }
}

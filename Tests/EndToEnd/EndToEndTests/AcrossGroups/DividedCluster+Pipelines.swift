import Foundation
import KVHistoryClient
import Testing

extension DividedCluster {
    /// Compares the replies to deep pipelines with those of redis-server; odd and even seeds use different nodes.
    func checkRandomPipelines(seeds: ClosedRange<Int>) throws {
        guard ForeignClients.redisServer != nil else {
            return print("random pipelines are skipped: redis-server is not installed")
        }
        let redis = try RedisServer(in: cluster.folder)
        defer { redis.kill() }
        for seed in seeds {
            let node = try cluster.node(1 + seed % 2)
            let connection = try RESPConnection(port: node.resp, within: 60)
            func sequencedCount() -> Double { metric(#"kv_sequenced_commands_total{transport="resp"}"#, of: node) ?? 0 }
            var pipeline = RandomPipeline(state: UInt64(seed))
            let (lines, before) = (pipeline.draw(stepCount: 200), sequencedCount())
            for one in [connection, redis.client] { try one.post(lines) }
            for (position, line) in lines.components(separatedBy: "; ").enumerated() {
                let (ours, theirs) = (try connection.answer(), try redis.client.answer())
                try #require(ours == theirs, "seed \(seed), command \(position): \(line)")
            }
            let (stored, expected) = (try connection.contents(), try redis.client.contents())
            #expect(stored == expected, "seed \(seed)")
            #expect(sequencedCount() > before, "seed \(seed)")
            for one in [connection, redis.client] { try one.run("FLUSHALL") }
        }
    }
}

/// Draws commands whose replies show if an earlier write was lost, repeated or overtaken.
private struct RandomPipeline {
    /// `@` stands for the current tag, `&` for any tag, and `%` for the step's number.
    private static let steps = [
        "INCR @n", "GET @n", "APPEND @s %", "GET @s", "SET @s % GET", "GETDEL @s", "APPEND &s %; GET &s",
        "RPUSH @l % x", "LPOP @l", "LRANGE @l 0 -1", "HINCRBY @h f %", "HGETALL @h", "PUBLISH news %", "PING",
        "MGET @n &s", "MSET @n % &s %", "DEL @h &s", "LMOVE @l &l LEFT RIGHT", "LLEN @n", "GET @l", "GET",
        "MULTI; INCR @n; LLEN @n; GET @s; EXEC", "MULTI; INCR @n; RPUSH &l %; EXEC", "MULTI; GET @n; GET @l; EXEC",
        "MULTI; INCR @n; GET; EXEC",
        #"EVAL "return redis.call('INCRBY', KEYS[1], ARGV[1])" 1 @n %"#,
        #"EVAL "return redis.call('GET', KEYS[1])" 1 @s"#,
        #"EVAL "return redis.call('RPUSH', KEYS[2], redis.call('INCR', KEYS[1]))" 2 @n &l"#,
        #"EVAL "return redis.call('INCR', KEYS[1]) + redis.call('INCR', ARGV[1])" 1 @n &n"#,
        #"EVAL "return redis.call('INCR', KEYS[1]) .. string.rep('x', 70000)" 1 @n"#,
        #"EVAL "return redis.error_reply('ERR no')" 1 @n"#,
        "EVALSHA 0000000000000000000000000000000000000000 1 @n",
    ]
    private static let tags = ["{a}", "{b}", "{c}", "{d}"]

    var state: UInt64

    /// Returns commands that are separated by semicolons.
    mutating func draw(stepCount: Int) -> String {
        var (lines, tag) = ([String](), "")
        for number in 0..<stepCount {
            // Sequences grow long only while the commands stay in one group.
            if number.isMultiple(of: 20) { tag = pick(Self.tags) }
            let (step, other) = (pick(Self.steps), pick(Self.tags))
            lines.append(step.replacing("@", with: tag).replacing("&", with: other).replacing("%", with: "\(number)"))
        }
        return lines.joined(separator: "; ")
    }

    private mutating func pick(_ choices: [String]) -> String {
        state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return choices[Int(state >> 33) % choices.count]
    }
}

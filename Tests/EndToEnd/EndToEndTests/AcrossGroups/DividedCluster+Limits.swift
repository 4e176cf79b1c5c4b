import Foundation
import KVHistoryClient
import Testing

extension DividedCluster {
    /// Moves jobs from group to group in five ways; `count` is a multiple of 500.
    func checkBacklog(of count: Int) throws {
        let padding = String(repeating: "x", count: 60)
        for start in stride(from: 0, to: count, by: 500) {
            try client.run("ZADD a " + (start..<start + 500).map { "\($0) \(padding)\($0)" }.joined(separator: " "))
        }
        try expect("RENAME a b; ZCARD b", "OK; \(count)")
        // Laravel's queue migrates its delayed jobs in this way.
        let migrate = """
            local jobs = redis.call('zrangebyscore', KEYS[1], '-inf', '+inf')
            redis.call('zremrangebyrank', KEYS[1], 0, #jobs - 1)
            for i = 1, #jobs, 100 do
                redis.call('rpush', KEYS[2], unpack(jobs, i, math.min(i + 99, #jobs)))
                for j = i, math.min(i + 99, #jobs) do redis.call('rpush', KEYS[3], 1) end
            end
            return #jobs
            """
        #expect(try eval(migrate, "b", "c", "{d}notify") == "\(count)")
        let untilNull = "local n = 0 while redis.call('RPOPLPUSH', KEYS[1], KEYS[2]) do n = n + 1 end return n"
        #expect(try eval(untilNull, "c", "d") == "\(count)")
        // A pass's dry run cannot pop, so in a dry run only the command limit ends this loop.
        let untilEmpty = "while redis.call('LLEN', KEYS[1]) > 0 do redis.call('RPOPLPUSH', KEYS[1], KEYS[2]) end"
        #expect(try eval(untilEmpty, "d", "a") == "nil")
        try expect("RENAME a c; EXISTS a b d; LLEN c; LLEN {d}notify", "OK; 0; \(count); \(count)")
        for index in [0, count / 2, count - 1] { try expect("LINDEX c \(index)", "\(padding)\(index)") }
    }

    func checkManySlots() throws {
        // These keys hash to over 10,000 slots.
        let keys = (0..<20_000).map { Array("key:\($0)".utf8) }
        try client.run("MULTI")
        _ = try client.ask([Array("MSET".utf8)] + keys.flatMap { [$0, $0] })
        try expect("EXEC", "[OK]")
        #expect(try client.ask([Array("DEL".utf8)] + keys) == .number(20_000))
    }

    func checkEndlessScripts() throws {
        let write = "redis.call('MSET', 'a', 5, 'c', 5)"
        try expectRefusal(of: "\(write) while true do end", "-ERR the script exceeded the limit")
        try expect("INCR a; INCR c", "1; 1")
        // Each pass finds only the next key of this chain.
        for start in stride(from: 0, to: 250, by: 50) {
            let links = (start..<start + 50).map { "link\($0) link\($0 + 1)" }
            try expect("MSET \(links.joined(separator: " "))", "OK")
        }
        let chase = "\(write) local key = 'link0' while key do key = redis.call('GET', key) end"
        #expect(try eval(chase, "a", "c") == "nil")
        try expect("INCR a; INCR c; RENAME link1 a", "6; 6; OK")
    }

    /// If the machine stalls, another time limit may end the script first, so a different error gets further attempts.
    private func expectRefusal(of script: String, _ text: String) throws {
        var answers: [String] = []
        repeat {
            answers.append(try eval(script, "a", "c"))
        } while answers.count < 5 && answers.last?.contains(text) == false
        #expect(answers.allSatisfy { $0.hasPrefix("-") } && answers.last?.contains(text) == true, "\(answers)")
    }

    func checkDisconnects() throws {
        for _ in 0..<10 {
            try connect().post("MULTI; INCR a; DECR c; EXEC; MULTI; INCR a")
            try connect().post(#"EVAL "redis.call('INCR', 'a') redis.call('DECR', 'c')" 0"#)
        }
        #expect(try eval("return redis.call('INCR', 'a') + redis.call('DECR', 'c')", "a", "c") == "0")
        try expect("SET a 1; SET c 1", "OK; OK")
    }
}

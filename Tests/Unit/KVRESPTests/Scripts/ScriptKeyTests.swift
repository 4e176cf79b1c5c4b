import KVFakeService
import Testing

@Suite struct `the keys of scripts` {
    private static let move =
        "redis.call('SET', ARGV[2], redis.call('GETDEL', ARGV[1])) return redis.call('GET', ARGV[2])"

    @Test(arguments: [[], ["a"], ["a", "b"]])
    func `keys may be of any slots, named or not`(_ keys: [String]) throws {
        let harness = try RESPHarness()
        _ = try harness.call("SET", "a", "v")
        #expect(try eval(harness, Self.move, keys, "a", "b") == "$1\r\nv\r\n")
        #expect(harness.service.value("a") == nil)
        #expect(harness.service.value("b") == Array("v".utf8))
    }

    @Test func `a script that fails at the leader keeps its writes`() throws {
        let harness = try RESPHarness()
        let answer = try eval(
            harness,
            "redis.call('SET', 'a', 1)\nredis.call('LPUSH', 'b', 1)\nredis.call('INCR', 'b')"
        )
        #expect(answer.hasPrefix("-WRONGTYPE ") && answer.hasSuffix("on @user_script:3.\r\n"))
        #expect(try harness.call("EXISTS", "a", "b") == ":2\r\n")
    }

    @Test(arguments: ["0", "3"]) func `commands on collections answer with Lua's types`(_ database: String) throws {
        let harness = try RESPHarness()
        _ = try harness.call("SELECT", database)
        let script = """
            local long = string.rep('x', 5000)
            return {redis.call('HINCRBY', KEYS[1], 'n', -7), redis.call('RPUSH', KEYS[2], '-a', '', long),
              redis.call('LPOP', KEYS[2]), redis.call('LPOP', KEYS[2]), redis.call('LPOP', KEYS[2]) == long,
              type(redis.call('LPOP', KEYS[2])), redis.call('HGETALL', KEYS[1])[2],
              redis.pcall('LPOP', KEYS[1]).err:sub(1, 9), redis.call('HLEN', KEYS[1])}
            """
        #expect(
            try eval(harness, script, ["a", "b"])
                == "*9\r\n:-7\r\n:3\r\n$2\r\n-a\r\n$0\r\n\r\n:1\r\n$7\r\nboolean\r\n$2\r\n-7\r\n$9\r\nWRONGTYPE\r\n:1\r\n"
        )
        #expect(try harness.call("HGET", "a", "n") == "$2\r\n-7\r\n")
    }

    @Test func `SORT by a constant orders a set, but not a list`() throws {
        let harness = try RESPHarness()
        _ = try harness.pipeline("SELECT 2", "SADD s 9 b 10 a", "RPUSH l 9 b 10 a")
        func sort(_ words: String) throws -> String {
            try eval(harness, "return table.concat(redis.call(\(words)), ',')").split(separator: "\r\n")[1].description
        }
        #expect(try sort("'SORT', 's', 'BY', '_'") == "10,9,a,b")
        #expect(try sort("'SORT_RO', 's', 'DESC', 'by', 'nosort', 'LIMIT', 0, 2, 'GET', '#'") == "b,a")
        #expect(try sort("'SORT', 'l', 'BY', '_'") == "9,b,10,a")
    }

    @Test func `the leader need not ask for the source`() throws {
        let harness = try RESPHarness()
        for requests in [1, 2, 3] {
            #expect(try eval(harness, "return 1", ["a", "b"]) == ":1\r\n")
            #expect(harness.service.counts.requests == requests)
        }
    }

    @Test(arguments: [["a"], ["a", "b"]])
    func `a script works in its client's database, and its SELECT ends with it`(_ keys: [String]) throws {
        let harness = try RESPHarness()
        _ = try harness.call("SELECT", "3")
        let script =
            "redis.call('SET', KEYS[1], 3) redis.call('SELECT', 4) redis.call('SET', KEYS[1], 4) return KEYS[1]"
        #expect(try eval(harness, script, keys) == "$1\r\na\r\n")
        #expect(try harness.call("GET", "a") == "$1\r\n3\r\n")
        _ = try harness.call("SELECT", "4")
        #expect(try harness.call("GET", "a") == "$1\r\n4\r\n")
        #expect(harness.service.value("a") == nil)
    }

    @Test func `scripts in a transaction see the commands around them`() throws {
        let harness = try RESPHarness()
        let commands = [
            ["MULTI"], ["SET", "a", "v"], ["EVAL", Self.move, "0", "a", "b"],
            ["EVAL", "redis.call('DEL', 'b') return redis.error_reply('MY result')", "0"], ["EXISTS", "b"], ["EXEC"],
        ]
        let answer = try harness.send(commands.flatMap { encode($0) })
        #expect(answer.hasSuffix("+QUEUED\r\n*4\r\n+OK\r\n$1\r\nv\r\n-MY result\r\n:0\r\n"))
    }
}

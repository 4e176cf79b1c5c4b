import Testing

@testable import KVRESP
@testable import KVRedisCommands

struct ScriptStatisticsTests {
    private let harness: RESPHarness

    init() throws { harness = try RESPHarness() }

    /// The value of the INFO field `name`, without its timings.
    private func shown(_ name: String) throws -> String? {
        let line = try harness.call("INFO", "all").split(separator: "\r\n").first { $0.hasPrefix("\(name):") }
        return line?.dropFirst(name.count + 1).split(separator: ",").filter { !$0.hasPrefix("usec") }.joined(
            separator: ","
        )
    }

    @Test(arguments: [["a"], ["a", "b"]])
    func `the commands of a script are counted, at its node and at the leader`(_ keys: [String]) throws {
        _ = try eval(harness, "redis.call('SET', KEYS[1], 'x') redis.pcall('INCR', KEYS[1]) redis.pcall('GET')", keys)
        #expect(try shown("cmdstat_set") == "calls=1,rejected_calls=0,failed_calls=0")
        #expect(try shown("cmdstat_incr") == "calls=1,rejected_calls=0,failed_calls=1")
        #expect(try shown("cmdstat_get") == "calls=0,rejected_calls=1,failed_calls=0")
        #expect(try shown("errorstat_ERR") == "count=2")
    }

    @Test func `a script that starts again at the leader is counted once`() throws {
        _ = try eval(harness, "redis.call('SET', KEYS[1], 'x') redis.call('RPUSH', 'list', 'x')", ["a"])
        #expect(try shown("cmdstat_set") == "calls=1,rejected_calls=0,failed_calls=0")
    }

    @Test(arguments: ["redis.call('SELECT', 99)", "return redis.pcall('SELECT', 99)", "redis.pcall('SELECT', 99)"])
    func `an error is counted once, whether or not the script passes it on`(_ script: String) throws {
        _ = try eval(harness, script)
        #expect(try shown("errorstat_ERR") == "count=1")
    }

    @Test func `a client's command that is refused before it runs is not a call`() throws {
        _ = try harness.call("GET")
        #expect(try shown("cmdstat_get") == "calls=0,rejected_calls=1,failed_calls=0")
    }

    @Test(arguments: ["SYNC", "ASYNC"])
    func `FUNCTION FLUSH frees the compiled libraries`(_ mode: String) throws {
        let shared = try WordClient(harness).connection.session.shared
        _ = try harness.call("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() end)")
        #expect(try !harness.call("INFO", "memory").contains("used_memory_vm_functions:0\r\n"))
        #expect(try harness.call("FUNCTION", "FLUSH", mode) == "+OK\r\n")
        #expect(try harness.call("INFO", "memory").contains("used_memory_vm_functions:0\r\n"))
        // An ASYNC flush frees two objects in the background: the library and the Lua state.
        let expected = mode == "ASYNC" ? 2 : 0
        while shared.oversight.lazyFreeing.freedCount < expected {}
        #expect(shared.oversight.lazyFreeing.freedCount == expected)
    }
}

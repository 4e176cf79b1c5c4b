import KVFakeService
import Testing

@testable import KVRedisCommands

@Suite struct `a script that raises an error` {
    enum Path: CaseIterable {
        case leader, clientsNode, withoutKeys, transaction, function
    }

    /// Counts in the key `n`, publishes a message, and then runs `ending`.
    private func run(_ ending: String, on path: Path, _ harness: RESPHarness) throws -> String {
        let body = "redis.call('INCR', 'n') redis.call('PUBLISH', 'news', 'hello') \(ending)"
        switch path {
        case .leader: return try eval(harness, body, ["n"])
        case .withoutKeys: return try eval(harness, body)
        case .clientsNode:
            _ = try harness.call("CONFIG", "SET", "busy-reply-threshold", "4000")
            return try eval(harness, body, ["n"])
        case .transaction:
            _ = try harness.call("MULTI") + eval(harness, body, ["n"])
            return try harness.call("EXEC")
        case .function:
            let library = "#!lua name=lib\nredis.register_function('f', function() \(body) end)"
            _ = try harness.call("FUNCTION", "LOAD", "REPLACE", library)
            return try harness.call("FCALL", "f", "1", "n")
        }
    }

    /// The script's reply, the value of `n` afterwards, and whether the message has arrived.
    private func effects(
        of ending: String,
        on path: Path,
        rollsBack: Bool = false
    ) throws -> (reply: String, count: String, isPublished: Bool) {
        let harness = try RESPHarness { $0.scripts.rollsBackErrors = rollsBack }
        let subscriber = try harness.connect()
        _ = try harness.pipeline("SUBSCRIBE news", on: subscriber)
        _ = try harness.call("SET", "n", "10")
        let reply = try run(ending, on: path, harness)
        return (reply, try harness.pipeline("GET n"), try harness.received(on: subscriber).contains("hello"))
    }

    @Test(arguments: Path.allCases, ["error('wrong')", "return nope", "redis.call('SET', 'n')", "redis.call('MULTI')"])
    func `keeps its writes and messages`(_ path: Path, _ ending: String) throws {
        let (reply, count, isPublished) = try effects(of: ending, on: path)
        #expect(reply.contains("-ERR ") && count == "$2 11" && isPublished)
    }

    @Test(arguments: Path.allCases) func `loses them if the setting says so`(_ path: Path) throws {
        let (reply, count, isPublished) = try effects(of: "error('wrong')", on: path, rollsBack: true)
        #expect(reply.contains("wrong") && count == "$2 10" && !isPublished)
    }

    /// The fake service undoes no transaction; `AtomicLimitTests` covers that on a node.
    @Test(
        arguments: [Path.leader, .withoutKeys, .function],
        [
            "redis.call('RANDOMKEY')", "redis.call('OBJECT', 'IDLETIME', 'n')", "redis.call('MEMORY', 'STATS')",
            "redis.call('VCARD', 'v')", "return redis.pcall('RANDOMKEY')", "redis.call('CLIENT', 'HELP')",
            "string.rep('x', 1e9)",
        ]
    )
    func `loses them if Redis would have continued`(_ path: Path, _ ending: String) throws {
        let (reply, count, isPublished) = try effects(of: ending, on: path)
        #expect(reply.hasPrefix("-") && count == "$2 10" && !isPublished)
    }

    @Test func `loses them at its client's node too`() throws {
        #expect(try effects(of: "redis.call('FLUSHDB')", on: .clientsNode).count == "$2 10")
    }

    @Test func `keeps them if it has caught the error of a command that only Redis allows`() throws {
        #expect(try effects(of: "redis.pcall('RANDOMKEY') error('wrong')", on: .leader).count == "$2 11")
    }

    @Test func `has no effect if it failed only because its node took a key for absent`() throws {
        let harness = try RESPHarness()
        _ = try harness.pipeline("CONFIG SET busy-reply-threshold 4000", "SET {t}code 42")
        let script = "redis.call('INCR', KEYS[1]) assert(redis.call('GET', '{t}code')) return 'welcome'"
        #expect(try eval(harness, script, ["{t}n"]).contains("welcome"))
        #expect(try harness.pipeline("GET {t}n") == "$1 1")
    }
}

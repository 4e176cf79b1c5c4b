import KVFakeService
import KVRequests
import Testing

@testable import KVRedisCommands

/// Short commands that ask for much work or memory are limited by their cost, not by their length.
@Suite struct BoundTests {
    /// The size limit of a reply.
    private static let bytesMax = SessionLimits.transactionReplyBytesMax

    @Test(arguments: [
        // A repeated string, a table that is nested many times, and the same nesting as a RESP3 map and set.
        "local s = string.rep('x', 1000000) local t = {} for i = 1, 5000 do t[i] = s end return t",
        "local t = {('x'):rep(1000)} for i = 1, 30 do t = {t, t, t, t} end return t",
        "local t = {('x'):rep(1000)} for i = 1, 30 do t = {map = {a = t, b = t, c = t}} end return t",
        "local t = {} for i = 1, 40 do t[i] = KEYS[1] end return redis.call('MGET', unpack(t))",
    ])
    func `a script's reply`(script: String) throws {
        let harness = try RESPHarness()
        for version in ["2", "3"] {
            _ = try harness.call("HELLO", version)
            _ = try harness.call("SET", "k", String(repeating: "v", count: 1 << 20))
            let answer = try harness.call("EVAL", script, "1", "k")
            #expect(
                answer.hasPrefix("-ERR a reply in the script exceeds the limit of \(Self.bytesMax) bytes"),
                "\(answer.prefix(200))"
            )
        }
    }

    @Test func `the keys of a script`() throws {
        let keys = (0..<100_000).map { "{k}\($0)" }
        let answer = try RESPHarness().send(encode(["EVAL", "return 1", "\(keys.count)"] + keys))
        #expect(answer == "-ERR a script may name at most 65536 keys; divide them among several calls\r\n")
    }

    @Test func `a pattern`() throws {
        let harness = try RESPHarness()
        let long = "*[" + String(repeating: "!", count: 4_000)
        let commands = [
            ["KEYS", long], ["SCAN", "0", "MATCH", long], ["CONFIG", "GET", long],
            ["COMMAND", "LIST", "FILTERBY", "PATTERN", long],
        ]
        for command in commands {
            #expect(try harness.send(encode(command)) == "-ERR the pattern has 4002 bytes; the limit is 1024\r\n")
        }
    }

    @Test func `the replies of a transaction that are made at once`() throws {
        let harness = try RESPHarness()
        let one = try harness.call("COMMAND").utf8.count
        let count = Self.bytesMax / one + 100
        _ = try harness.call("MULTI")
        _ = try harness.send([[UInt8]](repeating: encode(["COMMAND"]), count: count).flatMap { $0 })
        let answer = try harness.call("EXEC")
        #expect(answer.hasPrefix("-EXECABORT") && answer.contains("the transaction's replies are too long"))
    }

    @Test func `replies of one turn: the rest come with the next, and none is lost`() throws {
        let harness = try RESPHarness { $0.turnOutputBytesMax = 1_000 }
        let text = String(repeating: "x", count: 100)
        let answer = try harness.send([[UInt8]](repeating: encode(["ECHO", text]), count: 500).flatMap { $0 })
        #expect(answer == String(repeating: "$100\r\n\(text)\r\n", count: 500))
    }

    @Test func `commands without bytes that wait for EXEC`() throws {
        let harness = try RESPHarness { $0.queuedBytesMax = 10_000 }
        _ = try harness.call("MULTI")
        let answer = try harness.send(encode(["EXISTS"] + [String](repeating: "", count: 1_000)))
        #expect(answer.hasPrefix("-ERR the transaction is over the limit"))
    }
}

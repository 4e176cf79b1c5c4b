import NIOEmbedded
import Testing

@testable import KVRedisCommands

struct OversizedCommandTests {
    private let command = encode(["MSET", "a", String(repeating: "PING\r\n", count: 30), "b", ""])
    private let refusal =
        "-ERR the command exceeds the limit of 100 bytes; raise limits.atomic_bytes, or send it in parts\r\n"

    @Test(arguments: [1, 2, 7, 1_000])
    func `gets one error however it is cut, and the next command runs`(step: Int) throws {
        let harness = try RESPHarness { $0.commandBytesMax = 100 }
        let bytes = encode(line: "SET a 1") + command + encode(line: "GET a")
        let replies = try stride(from: 0, to: bytes.count, by: step).map {
            try harness.send(Array(bytes[$0...].prefix(step)))
        }
        #expect(replies.joined() == "+OK\r\n\(refusal)$1\r\n1\r\n")
    }

    @Test func `aborts its transaction, and obeys CLIENT REPLY`() throws {
        let harness = try RESPHarness { $0.commandBytesMax = 100 }
        let replies = try harness.send(encode(line: "MULTI") + command + encode(line: "EXEC"))
        #expect(replies.hasPrefix("+OK\r\n\(refusal)-EXECABORT"))
        #expect(try harness.send(encode(line: "CLIENT REPLY SKIP") + command + encode(line: "PING")) == "+PONG\r\n")
    }

    @Test func `closes the connection if its length is wrong`() throws {
        let harness = try RESPHarness { $0.commandBytesMax = 100 }
        let replies = try harness.send("*1\r\n$120\r\n" + String(repeating: "PING\r\n", count: 30))
        #expect(replies == "\(refusal)-ERR Protocol error: expected CRLF after a bulk string\r\n")
        #expect(!harness.channel.isActive)
    }

    @Test func `is skipped if it has too many arguments`() throws {
        let harness = try RESPHarness { $0.argumentsMax = 2 }
        let replies = try harness.send(encode(line: "SET a 1") + encode(line: "GET a"))
        #expect(replies.hasPrefix("-ERR the command exceeds the limit of 2 arguments; raise limits.atomic_bytes"))
        #expect(replies.hasSuffix("\r\n$-1\r\n"))
    }

    @Test func `WATCH takes thousands of keys, and names the setting at its limit`() throws {
        let harness = try RESPHarness()
        #expect(try harness.send(encode(["WATCH"] + (0..<2_000).map { "{t}\($0)" })) == "+OK\r\n")
        #expect(try harness.pipeline("SET {t}1999 x", "MULTI", "SET {t}0 y", "EXEC") == "+OK +OK +QUEUED *-1")
        let strict = try RESPHarness { $0.watchedKeysMax = 1 }
        #expect(try strict.call("WATCH", "a", "b").contains("limits.watched_keys"))
    }
}

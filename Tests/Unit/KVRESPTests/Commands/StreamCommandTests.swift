import KVFakeService
import Testing

@testable import KVRedisCommands

/// Tests the reply shapes, error prefixes and subcommands of the stream commands.
struct StreamCommandTests {
    private static let entries = "*1\r\n*2\r\n$3\r\n1-0\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n"

    private let harness: RESPHarness

    init() throws {
        harness = try RESPHarness()
        _ = try call("XADD s 1 f v")
    }

    private func call(_ line: String) throws -> String { try harness.send(encode(line: line)) }

    @Test func `a read is an array of pairs in RESP2, and a map in RESP3`() throws {
        #expect(try call("XREAD STREAMS s 0") == "*1\r\n*2\r\n$1\r\ns\r\n" + Self.entries)
        #expect(try call("XREAD STREAMS s $") == "*-1\r\n")
        _ = try call("HELLO 3")
        #expect(try call("XREAD STREAMS s +") == "%1\r\n$1\r\ns\r\n" + Self.entries)
        #expect(try call("XREAD STREAMS s 1") == "_\r\n")
    }

    @Test(arguments: ["", "BLOCK 1 "])
    func `a consumer that finds nothing is no longer idle, but stays inactive`(_ option: String) throws {
        _ = try harness.pipeline("XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >")
        harness.service.advance(milliseconds: 500)
        #expect(try call("XREADGROUP GROUP g c \(option)STREAMS s >") == "*-1\r\n")
        harness.service.advance(milliseconds: 20)
        #expect(try harness.pipeline("XINFO CONSUMERS s g").hasSuffix("pending :1 $4 idle :20 $8 inactive :520"))
    }

    @Test func `nothing blocks in a transaction`() throws {
        for line in ["MULTI", "XREAD BLOCK 0 STREAMS s $"] { _ = try call(line) }
        #expect(try call("EXEC") == "*1\r\n*-1\r\n")
    }

    @Test(arguments: [
        ("XGROUP CREATE s g 0", "-BUSYGROUP Consumer Group name already exists"),
        ("XPENDING s other", "-NOGROUP No such key 's' or consumer group 'other'"),
        ("XGROUP DESTROY s", "-ERR wrong number of arguments for 'xgroup|destroy' command"),
        ("XINFO NOTHING s", "-ERR unknown subcommand 'NOTHING'. Try XINFO HELP."),
        ("XREAD BLOCK -1 STREAMS s 0", "-ERR timeout is negative"),
        ("XLOAD s 2-0 1:f,1:v, 3-0", "-ERR wrong number of arguments for 'xload' command"),
        ("SORT s", "-WRONGTYPE Operation against a key holding the wrong kind of value"),
        ("TYPE s", "+stream"), ("OBJECT ENCODING s", "$6\r\nstream"),
        ("COMMAND GETKEYS XREADGROUP GROUP STREAMS c STREAMS a b > >", "*2\r\n$1\r\na\r\n$1\r\nb"),
    ])
    func `replies are those of Redis`(line: String, reply: String) throws {
        #expect(try call("XGROUP CREATE s g 0") == "+OK\r\n")
        #expect(try call(line) == reply + "\r\n")
    }
}

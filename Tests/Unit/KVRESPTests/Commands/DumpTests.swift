import KVRedisFormat
import KVRequests
import NIOCore
import Testing

@testable import KVRedisCommands

struct DumpTests {
    /// The DUMP payload of Redis 7.4 for the string "hello".
    private static let hello: [UInt8] = [0, 5] + Array("hello".utf8) + [12, 0, 168, 4, 235, 182, 159, 30, 190, 67]
    private static let ok = "+OK\r\n"
    private static let busy = "-BUSYKEY Target key name already exists.\r\n"

    private let harness: RESPHarness

    init() throws { harness = try RESPHarness(limits: RequestLimits(valueBytesMax: 4 << 20)) }

    private func call(_ line: String) throws -> String { try harness.send(encode(line: line)) }

    private func restore(_ key: String, _ time: String, _ payload: [UInt8], _ options: String...) throws -> String {
        let words = ["RESTORE", key, time].map { Array($0.utf8) } + [payload] + options.map { Array($0.utf8) }
        var bytes = Array("*\(words.count)\r\n".utf8)
        for word in words { bytes += Array("$\(word.count)\r\n".utf8) + word + [13, 10] }
        return try harness.send(bytes)
    }

    private func dump(_ key: String) throws -> [UInt8] {
        try harness.channel.writeInbound(ByteBuffer(bytes: encode(["DUMP", key])))
        harness.channel.embeddedEventLoop.run()
        var bytes: [UInt8] = []
        while let part = try harness.channel.readOutbound(as: ByteBuffer.self) { bytes += part.readableBytesView }
        return Array(bytes.drop { $0 != 10 }.dropFirst().dropLast(2))
    }

    @Test(arguments: [
        ("SET a text", "GET %"), ("HSET a f 1 g 2", "HGETALL %"), ("RPUSH a x y x", "LRANGE % 0 -1"),
        ("SADD a x 7", "SMEMBERS %"), ("ZADD a 0.1 x -inf y", "ZRANGE % 0 -1 WITHSCORES"),
        ("XADD a 5-1 f 1 g 2", "XINFO STREAM % FULL"), ("XGROUP CREATE a g 3 MKSTREAM", "XINFO STREAM % FULL"),
        ("RPUSH a " + (0..<6_000).map(String.init).joined(separator: " "), "LRANGE % 0 -1"),
    ])
    func `a restored value equals the dumped one`(write: String, read: String) throws {
        try #require(!call(write).hasPrefix("-"))
        #expect(try restore("b", "0", dump("a")) == Self.ok)
        #expect(try call(read.replacing("%", with: "b")) == call(read.replacing("%", with: "a")))
        #expect(try call("TYPE b") == call("TYPE a"))
        #expect(try call("PTTL b") == ":-1\r\n")
    }

    @Test func `a stream that would crash some servers comes back`() throws {
        _ = try call("XADD a 5-1 f " + String(repeating: "v", count: 16_378))
        #expect(try restore("b", "0", dump("a")) == Self.ok)
        #expect(try call("XRANGE b - +") == call("XRANGE a - +"))
    }

    @Test func `fields keep their expiries`() throws {
        _ = try call("HSET a f 1 g 2")
        _ = try call("HPEXPIREAT a 4102444800000 FIELDS 1 f")
        #expect(try restore("b", "0", dump("a")) == Self.ok)
        #expect(try call("HPEXPIRETIME b FIELDS 2 f g") == "*2\r\n:4102444800000\r\n:-1\r\n")
    }

    @Test func `an existing key needs REPLACE, and is reported before a bad payload`() throws {
        _ = try call("SADD k member")
        #expect(try restore("k", "0", Self.hello) == Self.busy)
        #expect(try restore("k", "0", [1, 2, 3]) == Self.busy)
        #expect(try restore("k", "0", [1, 2, 3], "REPLACE") == "-ERR DUMP payload version or checksum are wrong\r\n")
        #expect(try call("SCARD k") == ":1\r\n")
        #expect(try restore("k", "0", Self.hello, "replace", "IDLETIME", "5") == Self.ok)
        #expect(try call("GET k") == "$5\r\nhello\r\n")
    }

    @Test func `the time is relative or absolute, and a past time deletes`() throws {
        #expect(try restore("k", "5000", Self.hello, "FREQ", "255") == Self.ok)
        #expect(try call("PTTL k") == ":5000\r\n")
        #expect(try restore("k", "4102444800000", Self.hello, "ABSTTL", "REPLACE") == Self.ok)
        #expect(try call("PEXPIRETIME k") == ":4102444800000\r\n")
        #expect(try restore("k", "1", Self.hello, "ABSTTL", "REPLACE") == Self.ok)
        #expect(try call("EXISTS k") == ":0\r\n")
        #expect(try restore("k", "\(Int64.max)", Self.hello) == "-ERR invalid expire time in 'restore' command\r\n")
    }

    @Test func `values that cannot be stored are refused`() throws {
        #expect(try restore("k", "0", DumpPayload.withChecksum([2, 0, 12, 0])) == "-ERR Bad data format\r\n")
        #expect(try restore("k", "0", DumpPayload.withChecksum([7, 0, 0, 12, 0])).contains("module types"))
        // LZF data with one literal byte, followed by 16,000 back-references that expand to 264 bytes each.
        let compressed: [UInt8] = [0, 0x61] + repeatElement([0xe0, 0xff, 0], count: 16_000).joined()
        let lengths: [UInt8] = [0x80, 0, 0, 0xbb, 0x82, 0x80, 0, 0x40, 0x74, 0x01]
        let long = DumpPayload.withChecksum([1, 1, 0xc3] + lengths + compressed + [12, 0])
        #expect(
            try restore("k", "0", long)
                == "-ERR value of 4224001 bytes is over the limit of 4194304; see limits.value_bytes\r\n"
        )
        #expect(try call("EXISTS k") == ":0\r\n")
    }

    @Test func `both commands work in transactions and scripts`() throws {
        _ = try call("MULTI")
        for _ in 0..<2 { _ = try restore("{t}a", "0", Self.hello) }
        _ = try call("DUMP {t}none")
        #expect(try call("EXEC") == "*3\r\n" + Self.ok + Self.busy + "$-1\r\n")
        let script = "return redis.call('RESTORE', KEYS[2], 0, redis.call('DUMP', KEYS[1]))"
        #expect(try harness.call("EVAL", script, "2", "{t}a", "{t}b") == Self.ok)
        #expect(try call("GET {t}b") == "$5\r\nhello\r\n")
    }
}

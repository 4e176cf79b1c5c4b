import KVBase
import KVFakeService
import KVRedisFormat
import KVRequests
import NIOEmbedded
import Testing

@testable import KVRESP
@testable import KVRedisCommands

struct UploadTests {
    private let value = longText(10_000)

    private func command(_ line: String) -> [UInt8] {
        encode(line.split(separator: " ").map { $0 == "V" ? value : String($0) })
    }

    @Test(arguments: [
        ("SET k V", "+OK"), ("SET k V NX EX 100", "+OK"), ("SETEX k 9 V", "+OK"), ("PSETEX k 9 V", "+OK"),
        ("SETNX k V", ":1"), ("GETSET k V", "$-1"), ("APPEND k V", ":10000"), ("SETRANGE k 0 V", ":10000"),
        ("MSET a V b 1 k V", "+OK"), ("MSETNX a 1 k V", ":1"), ("MSETEX 2 k V b V EX 9", ":1"),
        ("SET k V IFNE other", "+OK"),
    ])
    func `stores the value in parts, and leaves no temporary key`(line: String, reply: String) throws {
        let harness = try RESPHarness.withSmallPages()
        #expect(try harness.send(command(line) + command("PING")) == "\(reply)\r\n+PONG\r\n")
        #expect(harness.text("k") == value)
        #expect(harness.service.writeCount > 10_000 / 512)
        #expect(harness.service.uploadCount == 0)
    }

    @Test(arguments: [1, 7, 513, 10_020])
    func `does not depend on how the input is cut`(step: Int) throws {
        let harness = try RESPHarness.withSmallPages()
        let bytes = command("SET a 1") + command("MSET k V a 2") + command("GET a") + command("GET k")
        let replies = try stride(from: 0, to: bytes.count, by: step).map {
            try harness.send(Array(bytes[$0...].prefix(step)))
        }
        #expect(replies.joined() == "+OK\r\n+OK\r\n" + bulk("2") + bulk(value))
    }

    @Test(arguments: [1, 513, 20_000])
    func `RESTORE stores the string of its payload in parts`(step: Int) throws {
        let harness = try RESPHarness.withSmallPages()
        let payload = DumpPayload(.string, [RedisElement(Array(value.utf8))]).encoded()
        func restore(_ key: String, _ payload: [UInt8], _ option: String? = nil) -> [UInt8] {
            let words =
                ["RESTORE", key, "5000"].map { Array($0.utf8) } + [payload] + (option.map { [Array($0.utf8)] } ?? [])
            return Array("*\(words.count)\r\n".utf8) + words.flatMap { "$\($0.count)\r\n".utf8 + $0 + [13, 10] }
        }
        let list = DumpPayload(.list, (0..<3).map { _ in RedisElement(Array(value.utf8)) }).encoded()
        let bytes = [
            restore("k", payload), restore("k", payload), restore("k", payload, "REPLACE"),
            restore("bad", payload.dropLast() + [~payload[payload.count - 1]], "REPLACE"), restore("list", list),
            command("MULTI"), restore("m", payload), restore("k", payload), command("EXEC"), command("EXISTS bad"),
        ].flatMap(\.self)
        let replies = try stride(from: 0, to: bytes.count, by: step).map {
            try harness.send(Array(bytes[$0...].prefix(step)))
        }
        let busy = "-BUSYKEY Target key name already exists."
        let expected = [
            "+OK", busy, "+OK", "-ERR DUMP payload version or checksum are wrong", "+OK", "+OK", "+QUEUED", "+QUEUED",
            "*2", "+OK", busy, ":0", "",
        ]
        #expect(replies.joined() == expected.joined(separator: "\r\n"))
        #expect(harness.text("k") == value && harness.text("m") == value)
        #expect(try harness.pipeline("TTL k", "LLEN list") == ":5 :3")
        #expect(harness.service.writeCount > 5 * 10_000 / 512 && harness.service.uploadCount == 0)
    }

    @Test func `stops reading while parts wait, and does not count that time against the client`() throws {
        let harness = try RESPHarness.withSmallPages()
        let (session, bytes) = (try harness.channel.connection().session, command("SET k V"))
        harness.service.hold()
        #expect(try harness.send(Array(bytes[..<3_000])) == "")
        #expect(!session.wantsInput && session.activity.isWaiting && harness.service.heldCount == 1)
        harness.service.release()
        #expect(try harness.received() == "")
        #expect(session.wantsInput && session.activity.incompleteSince != nil)
        #expect(try harness.send(Array(bytes[3_000...])) == "+OK\r\n")
    }

    @Test func `goes to the database that a transaction selects`() throws {
        let harness = try RESPHarness.withSmallPages()
        _ = try harness.send(command("MULTI") + command("SELECT 3") + command("SET k V"))
        #expect(harness.service.uploadCount == 1)
        #expect(try harness.pipeline("EXEC", "STRLEN k", "SELECT 0", "STRLEN k") == "*2 +OK +OK :10000 +OK :0")
    }

    @Test(arguments: ["DISCARD", "RESET", "QUIT"])
    func `is removed with its transaction`(ending: String) throws {
        let harness = try RESPHarness.withSmallPages()
        #expect(try harness.send(command("MULTI") + command("SET k V")) == "+OK\r\n+QUEUED\r\n")
        #expect(harness.service.uploadCount == 1)
        _ = try harness.call(ending)
        #expect(harness.service.uploadCount == 0 && harness.text("k") == nil)
    }

    @Test func `is removed if its client disconnects midway`() throws {
        let harness = try RESPHarness.withSmallPages()
        _ = try harness.send(Array(command("SET k V").prefix(5_000)))
        #expect(harness.service.uploadCount == 1)
        try harness.channel.close().wait()
        harness.channel.embeddedEventLoop.run()
        #expect(harness.service.uploadCount == 0)
    }

    @Test func `takes effect once in a session`() throws {
        let harness = try RESPHarness.withSmallPages()
        let id = try harness.pipeline("KV.SESSION OPEN").dropFirst()
        for _ in 1...2 { #expect(try harness.send(command("KV.SESSION DO \(id) 1 1 APPEND k V")) == ":10000\r\n") }
        #expect(harness.text("k") == value && harness.service.uploadCount == 0)
    }

    @Test func `answers a failure once, and skips the rest of the command`() throws {
        let harness = try RESPHarness.withSmallPages()
        let bytes = command("MSET k V b V")
        _ = try harness.send(Array(bytes[..<2_000]))
        harness.service.fail(with: ServiceError(.diskFull, "no room"))
        #expect(try harness.send(bytes[2_000...] + command("PING")) == "-DISKFULL no room\r\n+PONG\r\n")
        #expect(try harness.send(command("CLIENT REPLY SKIP") + bytes + command("PING")) == "+PONG\r\n")
    }

    @Test(arguments: [16, 1 << 20]) func `fails a whole MSET if it is lost`(argumentBytesMax: Int) throws {
        let harness = try RESPHarness.withSmallPages { $0.argumentBytesMax = argumentBytesMax }
        let bytes = command("MSET {t}a 1 {t}k V {t}b 2")
        _ = try harness.send(Array(bytes.dropLast(3)))
        harness.service.loseUploads()
        #expect(try harness.send(Array(bytes.suffix(3))).hasPrefix("-ERR "))
        #expect(try harness.pipeline("EXISTS {t}a {t}k {t}b") == ":0")
    }

    @Test func `stores nothing for a command that is refused`() throws {
        let limited = try RESPHarness.withSmallPages(valueBytesMax: 9_000)
        #expect(try limited.send(command("SET k V")).contains("10000 bytes is over limits.value_bytes (9000)"))
        let cluster = try RESPHarness.withSmallPages { $0.role = .cluster }
        #expect(try cluster.send(command("SETNX k V x")).hasPrefix("-ERR wrong number of arguments"))
        #expect(try cluster.send(command("MSET a 1 b V")).hasPrefix("-CROSSSLOT"))
        _ = try cluster.call("CLUSTER", "SLOTS")
        cluster.service.follow(NodeID(2))
        #expect(try cluster.send(command("SET k V") + command("PING")) == "-MOVED 7629 10.0.0.2:6400\r\n+PONG\r\n")
        #expect(limited.service.writeCount + cluster.service.writeCount == 0)
        cluster.service.follow(nil)
        #expect(try cluster.send(command("SET k V")) == "+OK\r\n")
    }

    @Test func `bounds SETRANGE by the length of the value, not of its reference`() throws {
        let (open, limited) = (try RESPHarness.withSmallPages(), try RESPHarness.withSmallPages(valueBytesMax: 20_000))
        #expect(try open.send(command("SETRANGE k 536860912 V")) == ":536870912\r\n")
        #expect(try open.send(command("SETRANGE k 536860913 V")).contains("exceeds maximum allowed size"))
        #expect(try limited.send(command("SETRANGE k 10001 V")).contains("exceeds maximum allowed size"))
    }

    @Test func `closes the connection if the length is wrong`() throws {
        let harness = try RESPHarness.withSmallPages()
        let reply = try harness.send("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$9999\r\n\(value)\r\n")
        #expect(reply == "-ERR Protocol error: expected CRLF after a bulk string\r\n")
        #expect(harness.text("k") == nil && harness.service.uploadCount == 0)
    }

    @Test func `shows monitors only the length`() throws {
        let harness = try RESPHarness.withSmallPages()
        let monitor = try harness.connect()
        _ = try harness.pipeline("MONITOR", on: monitor)
        _ = try harness.send(command("SET k V") + command("MULTI") + command("SET k V") + command("EXEC"))
        let lines = try harness.received(on: monitor).split(separator: "\r\n")
        #expect(lines.count { $0.hasSuffix(#""SET" "k" "... (10000 more bytes)""#) } == 2)
    }

    @Test func `refuses IFEQ with a value that no request can hold`() throws {
        var limits = RequestLimits(pageSize: try #require(StringPageSize(shift: 4)))
        limits.valueBytesMax = 9_000
        let harness = try RESPHarness(limits: limits)
        #expect(try harness.send(command("SET k V IFNE x")).contains("over the limit of 9000 for SET with IFNE"))
        #expect(harness.text("k") == nil && harness.service.uploadCount == 0)
    }

    @Test func `is not used for elements`() throws {
        let harness = try RESPHarness(limits: RequestLimits(pageSize: try #require(StringPageSize(shift: 4))))
        #expect(try harness.send(command("RPUSH l V V")) == ":2\r\n")
        #expect(harness.service.writeCount == 1)
    }
}

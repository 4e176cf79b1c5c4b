import KVBase
import KVFakeService
import KVRedisFormat
import KVRequests
import KVService
import NIOCore
import NIOEmbedded
import Testing

@testable import KVRedisCommands

struct LargePayloadTests {
    private static let elements = (0..<10_001).map { RedisElement(Array("\($0)".utf8)) }
    /// A list of three parts.
    private static let list = DumpPayload(.list, elements).encoded()

    private let budget = ByteBudget(bytesMax: 4 << 20)
    private let harness: RESPHarness

    init() throws {
        let budget = budget
        harness = try RESPHarness.withSmallPages { $0.buffers = budget }
    }

    private func restore(_ payload: [UInt8] = list, time: String = "0", _ options: String...) -> [UInt8] {
        let words = ["RESTORE", "k", time].map { Array($0.utf8) } + [payload] + options.map { Array($0.utf8) }
        var bytes = Array("*\(words.count)\r\n".utf8)
        for word in words { bytes += Array("$\(word.count)\r\n".utf8) + word + [13, 10] }
        return bytes
    }

    /// Sends a RESTORE, and holds the reply to its first part.
    private func begin(_ command: [UInt8]) throws {
        harness.service.hold()
        try #require(try harness.send(command) == "")
        harness.service.release(keepHolding: true)
        try #require(try harness.received() == "" && harness.service.uploadCount == 2)
    }

    private var isClean: Bool { harness.service.uploadCount == 0 && budget.bytes == 0 }

    @Test func `the options work as for a small value, and later commands wait`() throws {
        let commands = restore(time: "5000") + encode(line: "LINDEX k 10000") + encode(line: "PTTL k") + restore()
        #expect(try harness.send(commands) == "+OK\r\n$5\r\n10000\r\n:5000\r\n-\(DumpCommands.busyKey)\r\n")
        #expect(try harness.send(restore(Self.list, "REPLACE")) == "+OK\r\n")
        #expect(try harness.pipeline("LLEN k", "PTTL k") == ":10001 :-1")
        #expect(try harness.send(restore(time: "1", "REPLACE", "ABSTTL")) == "+OK\r\n")
        #expect(try harness.pipeline("EXISTS k") == ":0" && isClean)
    }

    @Test func `damage in the last part leaves the old value`() throws {
        _ = try harness.call("SET", "k", "old")
        let short = DumpPayload.withChecksum(Array(Self.list.dropLast(12)) + [6, 0])
        #expect(try harness.send(restore(short, "REPLACE")) == "-ERR Bad data format\r\n")
        #expect(try harness.send(restore(Self.list + [1], "REPLACE")).contains("checksum"))
        #expect(harness.text("k") == "old" && isClean)
    }

    @Test func `a key that appears meanwhile is kept`() throws {
        try begin(restore())
        _ = try harness.send(encode(line: "SET k other"), on: harness.connect())
        harness.service.release()
        #expect(try harness.received().hasPrefix("-BUSYKEY"))
        #expect(harness.text("k") == "other" && isClean)
    }

    @Test func `lost parts fail the command`() throws {
        try begin(restore())
        harness.service.loseUploads()
        harness.service.release()
        #expect(try harness.received().contains("send it again"))
        #expect(try harness.pipeline("EXISTS k") == ":0" && isClean)
    }

    @Test func `a repeated write takes effect once`() throws {
        var staged = StagedCollection(for: Array("k".utf8), replaces: true, harness.service.stringPolicy, owner: 7)
        let part = DumpPayload(.list, Array(Self.elements.prefix(3)))
        let writes = [
            staged.begin(), staged.add(part, now: 0), staged.add(part, now: 0),
            staged.finish(with: part, expiry: .none),
        ]
        for index in [0, 0, 1, 1, 2, 1, 2, 3, 3, 2] {
            harness.service.submit(writes[index], to: GatheringSink(count: 1) { _ in })
        }
        #expect(try harness.pipeline("LLEN k") == ":9")
    }

    @Test(arguments: [(4 << 20, "raise memory.limit"), (512 << 20 + 1, "over the limit of 536870912 bytes")])
    func `a payload that is too long is skipped, and takes no memory`(length: Int, reason: String) throws {
        let head = Array("*4\r\n$7\r\nRESTORE\r\n$1\r\nk\r\n$1\r\n0\r\n$\(length)\r\n".utf8)
        let (first, piece) = (Self.list.prefix(20 + length % 2), ByteBuffer(repeating: 0, count: 1 << 20))
        #expect(try harness.send(head + first) == "" && isClean)
        for _ in 1..<length >> 20 { try harness.channel.writeInbound(piece) }
        #expect(try harness.send([UInt8](repeating: 0, count: 1 << 20 - 20) + [13, 10]).contains(reason))
        #expect(isClean)
    }

    @Test func `fields that expire soon are written last`() throws {
        let times: [UInt64] = [0, 500, 2_000, 9_000, 60_000, 900_000]
        var expiring = ExpiringFields()
        let lasting = expiring.holdBack(from: times.map { RedisElement([], expiresAt: $0) }, now: 1_000)
        let parts = [lasting, try expiring.takePart(now: 1_000), try expiring.takePart(now: 1_000)]
        #expect(parts.map { $0.map(\.expiresAt) } == [[0, 900_000], [60_000, 9_000], [2_000]])
        #expect(expiring.isEmpty && expiring.memoryBytes == 0)
    }

    @Test(arguments: [false, true])
    func `DUMP continues without its snapshot unless the value has changed`(changes: Bool) throws {
        _ = try harness.send(restore())
        harness.service.hold()
        try #require(try harness.call("DUMP", "k") == "")
        harness.service.loseListings()
        if changes { _ = try harness.send(encode(line: "LSET k 0 x"), on: harness.connect()) }
        harness.service.release()
        let whole = "$\(Self.list.count)\r\n\(String(decoding: Self.list, as: UTF8.self))\r\n"
        let isExpected = try harness.received().utf8.starts(with: (changes ? "-TRYAGAIN" : whole).utf8)
        #expect(isExpected && isClean)
    }
}

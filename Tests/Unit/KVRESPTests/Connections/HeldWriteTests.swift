import KVFakeService
import KVFakeStream
import KVRequests
import NIOCore
import NIOEmbedded
import Testing

@testable import KVRESP
@testable import KVRedisCommands

/// A pipelined write must not remove a value that an earlier read has not delivered.
struct HeldWriteTests {
    private static let removals = [
        "DEL k", "SET k x", "DEL b k", "RENAME k b", "FLUSHALL", "MULTI\r\nDEL k\r\nEXEC",
        "EVAL \"return redis.call('DEL', 'k')\" 0",
    ]
    private let value = longText(10_000)
    private let harness: RESPHarness

    init() throws {
        harness = try RESPHarness.withSmallPages()
        _ = try harness.call("SET", "k", value)
    }

    private var isKept: Bool { harness.text("k") == value }

    /// Sends a pipeline of which only the first batch fails.
    private func send(_ text: String, failingWith code: ServiceError.Code) throws -> String {
        harness.service.hold()
        harness.service.fail(with: ServiceError(code, "no"))
        let early = try harness.send(text)
        harness.service.fail(with: nil)
        harness.service.release()
        return early + (try harness.received())
    }

    @Test(arguments: ["GET k", "DUMP k", "GETRANGE k 0 -1", "GETEX k", "SET a 1\r\nGET k"], removals)
    func `a write waits for a long string`(read: String, write: String) throws {
        harness.setWritable(false)
        _ = try harness.send("\(read)\r\n\(write)\r\n")
        #expect(isKept)
        harness.setWritable(true)
        #expect(try harness.received().utf8.count > 10_000)
        #expect(!isKept)
    }

    @Test func `a write waits for a long collection`() throws {
        let elements = (0..<2_000).map { "element\($0)" }
        _ = try harness.send(encode(["RPUSH", "list"] + elements))
        harness.service.answer(inPartsOf: 1_000)
        harness.setWritable(false)
        #expect(try harness.pipeline("LRANGE list 0 -1", "DEL list") == "")
        #expect(try harness.pipeline("LLEN list", on: harness.connect()) == ":2000")
        harness.setWritable(true)
        #expect(try harness.received() == "*2000\r\n" + elements.map(bulk).joined() + ":1\r\n")
    }

    @Test(arguments: [0, 3])
    func `a write does not run if the long reply fails`(parts: Int) throws {
        harness.service.hold()
        _ = try harness.pipeline("GET k", "DEL k")
        for _ in 0..<parts {
            harness.service.release(keepHolding: true)
            _ = try harness.received()
        }
        harness.service.loseListings()
        _ = try harness.pipeline("APPEND k x", on: harness.connect())
        harness.service.release()
        harness.channel.embeddedEventLoop.advanceTime(by: .seconds(1))
        #expect(harness.channel.isActive == (parts == 0))
        #expect(harness.text("k") == value + "x")
    }

    @Test(
        arguments: ["GET k", "MGET a k", "SUNION a k", "SORT k", "MULTI\r\nGET k\r\nEXEC"],
        removals + ["KV.SESSION DO 1 1 1 DEL k"]
    )
    func `a write behind a failed read is refused, and can be sent again`(read: String, write: String) throws {
        #expect(try send("\(read)\r\n\(write)\r\n", failingWith: .tooLarge).contains("the write was not run"))
        #expect(isKept)
        #expect(try harness.pipeline("DEL k") == ":1")
    }

    @Test(arguments: ["GET k", "MULTI\r\nGET k\r\nEXEC"], removals + ["KV.SESSION DO 1 1 1 DEL k"])
    func `a write is refused behind a read that has waited and then failed`(read: String, write: String) throws {
        harness.service.hold()
        var replies = try harness.send("SET a 1\r\n\(read)\r\n\(write)\r\n")
        harness.service.fail(with: ServiceError(.tooLarge, "no"))
        harness.service.release(keepHolding: true)
        replies += try harness.received()
        harness.service.fail(with: nil)
        harness.service.release()
        replies += try harness.received()
        #expect(replies.hasPrefix("+OK\r\n") && replies.contains("the write was not run"))
        #expect(isKept)
        #expect(try harness.pipeline("DEL k") == ":1")
    }

    @Test func `a write that waits in the sequencer is refused, and its neighbours run`() throws {
        let session = try harness.channel.connection().session
        harness.service.hold()
        harness.service.fail(with: ServiceError(.tooLarge, "no"))
        #expect(try harness.pipeline("GET k", "INCR n", "MSET k 1 b 2", "INCR n", "STRLEN k") == "")
        #expect(session.sequencer.waiting.count == 4)
        harness.service.fail(with: nil)
        harness.service.release()
        let replies = try harness.received().split(separator: "\r\n").map { String($0.prefix(14)) }
        #expect(replies == ["-ERR no", ":1", "-ERR the write", ":2", ":10000"])
        #expect(harness.text("b") == nil)
        #expect(!session.pipeline.isBusy && session.sequencer.byteCount == 0)
    }

    @Test(
        arguments: [
            "MGET k %", "MULTI\r\nGET k\r\nGET %\r\nEXEC", "EVAL_RO \"return redis.call('MGET', 'k', ARGV[1])\" 0 %",
        ]
    )
    func `a write is refused behind a read that has met a limit of the listener`(read: String) throws {
        let text = read.replacing("%", with: String(repeating: "x", count: 5_000))
        #expect(try harness.send("\(text)\r\nDEL k\r\n").contains("the write was not run"))
        #expect(try harness.pipeline("DEL k") == ":1")
    }

    @Test func `a failed read stops only the writes that depend on its key`() throws {
        let replies = try send("GET k\r\nSET b 1\r\nCOPY b k REPLACE\r\nDEL b\r\n", failingWith: .overloaded)
        #expect(replies.split(separator: "\r\n").map { $0.prefix(4) } == ["-OVE", "+OK", "-OVE", "-OVE"])
        #expect(harness.registry.exposition().contains("reason=\"failed_read\"} 2"))
    }

    @Test func `a read's own error stops no write`() throws {
        #expect(try harness.pipeline("LRANGE k 0 -1", "DEL k").hasSuffix(" :1"))
    }

    @Test(arguments: [false, true])
    func `a later write is refused only if it was sent before the error`(wasInSocket: Bool) throws {
        try harness.channel.fakeStream().pendingInputBytes = wasInSocket ? 7 : 0
        _ = try send("GET k\r\n", failingWith: .tooLarge)
        try harness.channel.fakeStream().pendingInputBytes = 0
        _ = try harness.pipeline("DEL k")
        #expect(isKept == wasInSocket)
        #expect(try harness.pipeline("SET k v") == "+OK")
    }

    @Test func `a stopped write stops those that had arrived behind it, but no others`() throws {
        try harness.channel.fakeStream().pendingInputBytes = 10
        _ = try send("MGET k j\r\n", failingWith: .tooLarge)
        try harness.channel.fakeStream().pendingInputBytes = 0
        let replies = try harness.send("COPY k b\r\nDEL k\r\nDEL j\r\n").split(separator: "\r\n")
        #expect(replies.map { $0.contains("the write was not run") } == [true, true, false])
        #expect(try harness.send("DEL k\r\n") == ":1\r\n")
    }

    @Test func `a client is disconnected if the node never catches up with its stopped writes`() throws {
        let session = try harness.channel.connection().session
        try harness.channel.fakeStream().pendingInputBytes = 7
        _ = try send("GET k\r\n", failingWith: .tooLarge)
        for number in 0..<4 {
            try #require(try harness.send("SET {k}\(number) v\r\n").contains("the write was not run"))
            #expect(session.isClosing == (number == 3))
            harness.channel.embeddedEventLoop.advanceTime(by: .seconds(6))
        }
        #expect(isKept)
    }

    @Test func `stopped writes that have all arrived may take any time`() {
        var stopped = StoppedSlots()
        stopped.add(.all, WriteGuard.limit, arrived: 100)
        let times = [0, 20].map { stopped.noteProlongation(at: NIODeadline.uptimeNanoseconds(0) + .seconds($0)) }
        #expect(times == [TimeAmount.zero, .zero])
        stopped.add(.all, WriteGuard.limit, arrived: 200)
        #expect(stopped.noteProlongation(at: NIODeadline.uptimeNanoseconds(0) + .seconds(30)) == .seconds(30))
    }

    @Test(arguments: [
        ["COPY k {k}b", "DEL k", "COPY k {k}b", "DEL k"], ["COPY k {k}b", "DEL k", "DEL k", "DEL k"],
        ["DEL k", "DEL k", "DEL k"], ["EVAL return 0", "EVAL return 0", "DEL k"],
    ])
    func `stopped writes stop each other until the node has caught up`(lines: [String]) throws {
        try harness.channel.fakeStream().pendingInputBytes = 7
        _ = try send("GET k\r\n", failingWith: .tooLarge)
        for line in lines { #expect(try harness.send(line + "\r\n").contains("the write was not run")) }
        try harness.channel.fakeStream().pendingInputBytes = 0
        #expect(try harness.send("DEL k\r\n").contains("the write was not run"))
        #expect(try harness.send("DEL k\r\n") == ":1\r\n")
    }

    @Test func `an MGET over the limit keeps its values`() throws {
        let small = try RESPHarness(sharing: harness) { $0.outputBytesMax = 15_000 }
        #expect(try small.pipeline("MGET k k", "DEL k").contains("-ERR the write was not run"))
        #expect(isKept)
    }
}

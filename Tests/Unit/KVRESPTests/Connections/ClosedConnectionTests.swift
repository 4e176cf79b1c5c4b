import KVFakeService
import NIOCore
import NIOEmbedded
import Testing

@testable import KVRESP
@testable import KVRedisCommands

/// The writes of a closed connection still run, and precede later commands on their keys.
struct ClosedConnectionTests {
    private let harness: RESPHarness
    private let next: EmbeddedChannel

    init() throws {
        harness = try RESPHarness()
        next = try harness.connect()
    }

    /// Closes the first connection while its commands wait for a reply that the service holds.
    private func leave(_ commands: String) throws {
        harness.service.hold()
        _ = try harness.send("GET other\r\n\(commands)\r\n")
        try harness.channel.fakeStream().endInput()
        try harness.channel.close().wait()
        harness.service.serveWithoutHolding()
    }

    private func finish() throws -> String {
        harness.service.release()
        harness.channel.embeddedEventLoop.run()
        return try harness.received(on: next)
    }

    @Test(
        arguments: [
            "SET k old", "DBSIZE\r\nSET k old", "MULTI\r\nSET k old\r\nEXEC", "DBSIZE\r\nMULTI\r\nSET k old\r\nEXEC",
            "EVAL \"redis.call('SET', KEYS[1], 'old')\" 1 k", "DBSIZE\r\nEVAL \"redis.call('SET', 'k', 'old')\" 0",
            "FLUSHALL\r\nSET k old",
        ]
    )
    func `a later write waits, and stays`(commands: String) throws {
        try leave(commands)
        #expect(try harness.pipeline("GETSET k new", on: next) == "")
        #expect(try finish() == "$3\r\nold\r\n")
        #expect(harness.text("k") == "new")
        #expect(try !next.connection().session.shared.oversight.restraints.isAny)
    }

    @Test(arguments: ["GET k", "FLUSHALL", "MULTI\r\nDEL k\r\nEXEC", "EVAL \"return 1\" 0"])
    func `reads, flushes, transactions and scripts wait too`(command: String) throws {
        try leave("SET k old")
        #expect(["", "+OK\r\n+QUEUED\r\n"].contains(try harness.send(Array("\(command)\r\n".utf8), on: next)))
        #expect(try finish() != "")
    }

    @Test func `commands on other keys do not wait, nor do those on keys that the connection only reads`() throws {
        try leave("SET k old\r\nDBSIZE\r\nGET a\r\nMULTI\r\nSET b 1\r\nDISCARD\r\nSET k older")
        #expect(try harness.pipeline("SET a 1", "SET b 1", "SET other 1", "PING", on: next) == "+OK +OK +OK +PONG")
    }

    @Test func `after the request timeout, a write is refused and a read runs`() throws {
        try leave("SET k old")
        #expect(try harness.pipeline("SET k new", "GET k", on: next) == "")
        next.embeddedEventLoop.advanceTime(by: .seconds(5))
        let replies = try harness.received(on: next)
        #expect(replies.hasPrefix("-TRYAGAIN a closed connection") && replies.hasSuffix("$-1\r\n"))
        _ = try finish()
        #expect(harness.text("k") == "old")
    }

    @Test func `a client that has closed only its side and reads nothing holds just the keys that it names`() throws {
        harness.service.hold()
        _ = try harness.pipeline("GET other", "DBSIZE", "FLUSHALL", "SET k old")
        harness.service.serveWithoutHolding()
        harness.setWritable(false)
        try harness.channel.fakeStream().endInput()
        #expect(try harness.pipeline("SET j new", "SET k new", on: next) == "+OK")
        harness.setWritable(true)
        #expect(try finish() == "+OK\r\n")
        #expect(harness.text("k") == "new")
    }

    @Test(arguments: [(count: 6_000, bytes: 1_000), (count: 1, bytes: 6_000_000)])
    func `megabytes of unread input hold only their own keys`(count: Int, bytes: Int) throws {
        let write = encode(["SET", "filler", String(repeating: "x", count: bytes)])
        let fillers = String(decoding: repeatElement(write, count: count).joined(), as: UTF8.self)
        try leave("DBSIZE\r\n\(fillers)SET k old")
        harness.channel.embeddedEventLoop.run()
        #expect(try harness.pipeline("SET j new", "SET k new", on: next) == "+OK")
        #expect(try finish() == "+OK\r\n")
        #expect(harness.text("k") == "new")
    }

    @Test func `values that will be uploaded do not count towards the size of an unread command`() throws {
        let small = try RESPHarness.withSmallPages { $0.commandBytesMax = 1_000 }
        let other = try small.connect()
        small.service.hold()
        _ = try small.pipeline("GET other", "DBSIZE", "PING")
        _ = try small.send(encode(["SET", "k", String(repeating: "x", count: 10_000)]))
        try small.channel.fakeStream().endInput()
        small.service.serveWithoutHolding()
        #expect(try small.pipeline("SET j new", "SET k new", on: other) == "+OK")
        small.service.release()
        small.channel.embeddedEventLoop.run()
        #expect(try small.received(on: other) == "+OK\r\n")
    }

    @Test func `a value that is partly stored holds only the keys of its own and later commands`() throws {
        let small = try RESPHarness.withSmallPages()
        let other = try small.connect()
        small.service.hold()
        _ = try small.send(encode(["SET", "k", String(repeating: "x", count: 100_000)]) + encode(line: "SET l old"))
        try small.channel.fakeStream().endInput()
        small.service.serveWithoutHolding()
        #expect(try small.pipeline("SET j new", "SET l new", "SET k new", on: other) == "+OK")
        small.service.release()
        small.channel.embeddedEventLoop.run()
        #expect(try small.received(on: other) == "+OK\r\n+OK\r\n")
        #expect([small.text("k"), small.text("l")] == ["new", "new"])
    }

    @Test func `a read does not wait for a closed connection's write that a pause holds`() throws {
        _ = try harness.pipeline("CLIENT PAUSE 100000 WRITE", on: next)
        try leave("SET k old")
        #expect(try harness.pipeline("GET k", on: next) == "$-1")
    }

    @Test func `clients that write and close keep their order, and do not wait for each other's commits`() throws {
        harness.service.hold()
        for number in 1...5 {
            let channel = try harness.connect()
            _ = try harness.pipeline("SET k \(number)", "RPUSH l \(number)", on: channel)
            try channel.fakeStream().endInput()
            channel.embeddedEventLoop.run()
        }
        #expect(harness.service.heldCount == 10)
    }
}

import KVBase
import KVFakeService
import KVRequests
import KVTelemetry
import Logging
import NIOCore
import NIOEmbedded
import Testing

@testable import KVRedisCommands

@Suite struct `a session without a channel` {
    private let service = FakeService()
    private let loop = EmbeddedEventLoop()
    private let shared: RESPShared

    init() {
        var settings = RESPSettings(node: NodeID(1), softwareVersion: "0.1.0") { [service] in service.now }
        settings.sendsSequences = false
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        shared = RESPShared(service, nil, settings, MetricRegistry(), logger)
        service.run(programsWith: shared.makeScriptRunner(loop))
    }

    private func open() throws -> (session: RedisSession, replies: ReplyCollector) {
        let session = try #require(shared.admit(on: loop, remoteAddress: "test:1", localAddress: "test:2"))
        let replies = ReplyCollector(session, outputBytesMax: 1 << 20)
        session.open(on: replies)
        return (session, replies)
    }

    /// Sends one burst, without ending the loop's turn.
    private func burst(_ arguments: String..., to session: RedisSession) {
        let bulks = arguments.map { "$\($0.utf8.count)\r\n\($0)\r\n" }
        session.receive(ByteBuffer(string: "*\(arguments.count)\r\n" + bulks.joined()))
        session.endBurst()
    }

    /// Opens a session, and sends it inline commands that are separated by semicolons.
    private func send(_ commands: String) throws -> (session: RedisSession, replies: ReplyCollector) {
        let (session, replies) = try open()
        for command in commands.split(separator: ";") { session.receive(ByteBuffer(string: command + "\r\n")) }
        session.endBurst()
        loop.run()
        return (session, replies)
    }

    private func words(_ replies: ReplyCollector) -> String {
        String(buffer: replies.output).split(separator: "\r\n").joined(separator: " ")
    }

    @Test(arguments: [
        ("SET a 1; GET a; ECHO b", "+OK $1 1 $1 b"),
        ("MULTI; INCR a; PING; EXEC", "+OK +QUEUED +QUEUED *2 :1 +PONG"),
        ("MULTI; BLPOP a 0; EXEC", "+OK +QUEUED *1 *-1"),
        (
            "MULTI; CLIENT REPLY OFF; EXEC",
            "+OK +QUEUED *1 -ERR CLIENT REPLY is not allowed inside MULTI; send it before"
        ),
        (#"EVAL "return redis.call('INCR', KEYS[1])" 1 a; GET a"#, ":1 $1 1"),
        (#"SET a 1; EVAL "return redis.call('SELECT', 2)" 0; GET a"#, "+OK +OK $1 1"),
        ("MULTI; EVAL 'return 7' 0; EXEC", "+OK +QUEUED *1 :7"),
    ])
    func `answers commands, and closes at the end of the input`(commands: String, expected: String) throws {
        let (session, replies) = try send(commands)
        session.endInput()
        loop.run()
        #expect(words(replies) == expected)
        #expect(shared.clientCount == 0)
    }

    @Test func `keeps the order of replies that arrive in reverse`() throws {
        service.hold()
        let (session, replies) = try send("INCRBY a 1; PING; INCRBY b 2")
        defer { session.closeNow() }
        #expect(words(replies) == "")
        service.release(reversed: true)
        loop.run()
        #expect(words(replies) == ":1 +PONG :2")
    }

    @Test func `keeps the parts of each reply while its queue grows`() throws {
        service.hold()
        let (session, replies) = try send((1...40).map { "MGET " + String(repeating: "k ", count: $0) + ";" }.joined())
        defer { session.closeNow() }
        service.release(reversed: true)
        loop.run()
        let expected = (1...40).map { "*\($0)" + String(repeating: " $-1", count: $0) }
        #expect(words(replies) == expected.joined(separator: " "))
    }

    @Test func `submits its requests when the loop's turn ends, even if it has closed`() throws {
        let (first, second) = (try open(), try open())
        defer { second.session.closeNow() }
        burst("INCR", "n", to: first.session)
        burst("INCR", "n", to: second.session)
        first.session.closeNow()
        #expect(service.counts.requests == 0)
        loop.run()
        #expect(words(second.replies) == ":2")
    }

    /// A batch of 64 KiB is submitted by itself, and a turn of 256 KiB is submitted early.
    @Test(arguments: [[1, 70_000, 2], [60_000, 60_001, 60_002, 60_003, 60_004, 5]])
    func `keeps the order of writes that leave before the turn ends`(lengths: [Int]) throws {
        let (session, replies) = try open()
        defer { session.closeNow() }
        for (index, length) in lengths.enumerated() {
            burst("SET", "k\(index)", String(repeating: "x", count: length), to: session)
            burst("INCR", "n", to: session)
        }
        // Only the commands behind the last long value still wait.
        #expect(service.counts.requests == 2 * lengths.count - 3)
        loop.run()
        let totals = lengths.indices.map { "+OK :\($0 + 1)" }
        #expect(words(replies) == totals.joined(separator: " "))
    }

    @Test func `gets its own replies from the mailbox that it shares with other sessions`() throws {
        let (first, second) = (try open(), try open())
        defer { for one in [first, second] { one.session.closeNow() } }
        service.hold()
        for one in [first, second] {
            one.session.receive(ByteBuffer(string: "GET a\r\nGET b\r\n"))
            one.session.endBurst()
        }
        loop.run()
        func post(_ value: String, _ sequence: UInt64, to session: RedisSession) {
            Array(value.utf8).withUnsafeBytes {
                session.loop.post(Reply(.found, value: $0), sequence << 20, to: session)
            }
        }
        post("one", 0, to: first.session)
        second.session.loop.post(.failed(ServiceError(.badRequest, "wrong")), 1 << 20, to: second.session)
        post("", 1, to: first.session)
        post("two", 0, to: second.session)
        loop.run()
        #expect(words(first.replies) == "$3 one $0")
        #expect(words(second.replies) == "$3 two -ERR wrong")
    }

    @Test(arguments: [
        "GET a", "SUBSCRIBE a", "MONITOR", "CLIENT TRACKING ON; GET a", "WATCH a; MULTI", "SET a 1; BLPOP b 0",
        "SET a 1; RENAME b c", "EVAL 'return 1' 1 a", "MULTI; EVAL 'return 1' 1 a; EXEC",
        "MULTI; SET a 1; PUBLISH a 1; EXEC", "MULTI; SUBSCRIBE a; EXEC",
        "XREAD BLOCK 0 STREAMS a $", "FUNCTION LIST",
    ])
    func `is freed after closing, even if replies arrive late`(commands: String) throws {
        service.hold()
        weak var closed: RedisSession?
        do {
            let session = try send(commands).session
            session.closeNow()
            closed = session
        }
        service.release()
        loop.run()
        #expect(closed == nil)
    }
}

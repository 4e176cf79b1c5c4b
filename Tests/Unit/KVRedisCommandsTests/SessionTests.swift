import KVBase
import KVFakeService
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
        let settings = RESPSettings(node: NodeID(1), softwareVersion: "0.1.0") { [service] in service.now }
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        shared = RESPShared(service, nil, settings, MetricRegistry(), logger)
        service.run(programsWith: shared.makeScriptRunner(loop))
    }

    /// Opens a session, and sends it inline commands that are separated by semicolons.
    private func send(_ commands: String) throws -> (session: RedisSession, replies: ReplyCollector) {
        let session = try #require(shared.admit(on: loop, remoteAddress: "test:1", localAddress: "test:2"))
        let replies = ReplyCollector(session, outputBytesMax: 1 << 20)
        session.open(on: replies)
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

    @Test(arguments: [
        "GET a", "SUBSCRIBE a", "MONITOR", "CLIENT TRACKING ON; GET a", "WATCH a; MULTI", "SET a 1; BLPOP b 0",
        "SET a 1; RENAME b c", "EVAL 'return 1' 1 a", "MULTI; EVAL 'return 1' 1 a; EXEC",
        "MULTI; SET a 1; SUBSCRIBE a; EXEC",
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

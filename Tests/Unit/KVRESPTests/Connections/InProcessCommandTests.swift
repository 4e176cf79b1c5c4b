import KVAccess
import KVBase
import KVFakeService
import KVRequests
import KVService
import KVTelemetry
import Logging
import NIOCore
import NIOPosix
import Testing

@testable import KVRESP
@testable import KVRedisCommands

private struct NoHasher: PasswordHashing {
    func hash(_ password: [UInt8]) -> String? { nil }
    func verify(_ password: [UInt8], against hash: String) -> Bool { false }
}

@Suite struct InProcessCommandTests {
    private let service = FakeService()
    private let control = AccessControl(isDemanded: false)
    private let server: RESPServer

    init() {
        server = RESPServer(
            service: service,
            authenticator: Authenticator(control, hasher: NoHasher(), key: [1], now: { 0 }, pool: { $0() }),
            settings: RESPSettings(node: NodeID(1), softwareVersion: "0") { 0 },
            metrics: MetricRegistry(),
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        )
    }

    @discardableResult
    private func run(
        _ lines: [String],
        _ adjust: (inout CommandSeries) -> Void = { _ in }
    ) async throws -> CommandResults {
        var series = CommandSeries(lines.map { $0.split(separator: " ").map { Array($0.utf8) } })
        adjust(&series)
        let runner = server.makeCommandRunner(MultiThreadedEventLoopGroup.singleton.next())
        return try await withCheckedContinuation { continuation in
            runner.run(series) { continuation.resume(returning: $0) }
        }.get()
    }

    private func text(_ text: String) -> CommandReply { .bytes(Array(text.utf8)) }

    @Test func `commands run in order, and their replies keep their types`() async throws {
        let results = try await run(["SET a 1", "INCR a", "GET none", "HSET h f v", "HGETALL h", "KEYS a*", "GET h"])
        let expected: [CommandReply] = [
            .status("OK"), .number("2"), .null, .number("1"), .map([text("f"), text("v")]), .array([text("a")]),
            .error("WRONGTYPE Operation against a key holding the wrong kind of value"),
        ]
        #expect(results.replies == expected)
    }

    @Test func `a transaction runs only while the keys have the versions of an earlier series`() async throws {
        let database = try #require(Database(5))
        try await run(["SET k old"]) { $0.database = database }
        let seen = try await run(["WATCH k"]) { $0.database = database }.watched
        #expect(seen.map(\.name) == [Array("k".utf8)])
        for (value, outcome) in [("first", CommandReply.array([.status("OK")])), ("second", .null)] {
            let results = try await run(["MULTI", "SET k \(value)", "EXEC"]) {
                ($0.database, $0.watched) = (database, seen)
            }
            #expect(results.replies.last == outcome)
        }
        #expect(try await run(["GET k", "SELECT 5", "GET k"]).replies == [.null, .status("OK"), text("first")])
    }

    @Test(arguments: [
        "blpop l 0", "BZMPOP 0 1 z MIN", "XREAD block 0 STREAMS s $", "SUBSCRIBE c", "MONITOR", "CLIENT reply off",
        "HELLO 2", "AUTH a b", "QUIT", "POST /",
    ])
    func `a command that needs a lasting connection stops the whole series`(line: String) async {
        let error = await #expect(throws: ServiceError.self) { try await run(["SET a 1", line]) }
        #expect(error?.code == .badRequest && service.value("a") == nil)
    }

    @Test func `a stream can be read without BLOCK, whatever its name`() async throws {
        #expect(try await run(["XREAD STREAMS block 0"]).replies == [.null])
    }

    @Test func `a user has only its own permissions`() async throws {
        var state = AccessState()
        let grants = [AccessGrant(.all, prefix: Array("app".utf8))]
        _ = state.apply(.addUser("root", isAdministrator: true, passwordHash: "x", grants: []))
        _ = state.apply(.addUser("app", isAdministrator: false, passwordHash: "x", grants: grants))
        _ = state.apply(.enable(true))
        control.update(state)
        let user = Principal("app", try #require(control.user("app")))
        let replies = try await run(["SET app1 v", "SET other v", "FLUSHALL"]) { $0.user = user }.replies
        let kinds = replies.map { reply in if case .error(let line) = reply { String(line.prefix(6)) } else { "done" } }
        #expect(kinds == ["done", "NOPERM", "NOPERM"])
        #expect(try await run(["GET app1"]).replies == [.error("NOAUTH Authentication required.")])
    }

    @Test func `replies over the limit are refused`() async throws {
        try await run(["SET big " + String(repeating: "x", count: 1 << 20)])
        #expect(try await run(Array(repeating: "GET big", count: 7)).replies.count == 7)
        let error = await #expect(throws: ServiceError.self) { try await run(Array(repeating: "GET big", count: 9)) }
        #expect(error?.code == .tooLarge)
    }

    @Test(arguments: [["GETDEL"], ["GET", "DEL"]])
    func `a series at the limit of replies delivers every value that it removes`(names: [String]) async throws {
        let (keys, value) = (["a", "b", "c", "d"], String(repeating: "x", count: 3 << 20))
        for key in keys { try await run(["SET \(key) \(value)"]) }
        var lines: [String] = []
        for key in keys { lines += names.map { "\($0) \(key)" } }
        let replies = try await run(lines).replies
        let delivered = replies.filter { $0 == text(value) }.count
        let removed = keys.filter { service.value($0) == nil }.count
        // The third value crosses the limit, which only the reply to a write may do.
        let expected = names.count == 1 ? 3 : 2
        #expect(delivered == expected)
        #expect(removed == expected)
    }

    @Test func `a series counts against the limit of connections`() async {
        server.limitConnections(to: 0)
        let error = await #expect(throws: ServiceError.self) { try await run(["PING"]) }
        #expect(error?.code == .overloaded)
    }

    @Test func `a reply that is cut off or nested too deeply is not read`() {
        let nested = { (depth: Int) in Array((String(repeating: "*1\r\n", count: depth) + ":1\r\n").utf8) }
        #expect(ReplyReader.replies(in: nested(64))?.count == 1)
        #expect(ReplyReader.replies(in: nested(65)) == nil)
        #expect(ReplyReader.replies(in: Array("$5\r\nab\r\n".utf8)) == nil)
    }
}

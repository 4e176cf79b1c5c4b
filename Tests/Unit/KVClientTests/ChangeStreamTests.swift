import Synchronization
import Testing

@testable import KVClient

struct ChangeStreamTests {
    private static let set = #"{"kind":"set","key":"YQ==","type":"string","value":"dg==","revision":"7","shard":3}"#

    private static func page(_ position: String, _ events: String...) -> (Int, String) {
        (200, #"{"events":[\#(events.joined(separator: ","))],"position":"\#(position)","hasMore":false}"#)
    }

    private static func progress(_ position: String) -> ChangeUpdate {
        .progress(ChangePosition(position), hasMore: false)
    }

    /// Starts one fake node per script, and runs `body` with a client for them.
    ///
    /// A script maps a request's path to its response.
    private func withNodes(
        _ scripts: [@Sendable (String) -> (Int, String)?],
        timeout: Duration = .seconds(300),
        _ body: (KVClient) async throws -> Void
    ) async throws {
        var servers: [FakeHTTPServer] = []
        for script in scripts { servers.append(try await FakeHTTPServer.start(script)) }
        var configuration = KVClient.Configuration(
            endpoints: [],
            httpEndpoints: servers.map(\.endpoint),
            requestTimeout: timeout
        )
        configuration.attemptTimeout = .milliseconds(500)
        let client = KVClient(configuration)
        try await body(client)
        await client.shutdown()
        for server in servers { try await server.stop() }
    }

    @Test func `every field of an event is read`() async throws {
        let expiring = #"{"kind":"hset","key":"/w==","type":"hash","database":2,"expiresAt":9,"time":5}"#
        let removal = #"{"kind":"del","key":"YQ==","type":null,"superseded":true}"#
        let flush = #"{"kind":"flush","key":"","type":null,"slots":[0,1023]}"#
        var expected = [
            ChangeEvent(kind: "set", key: bytes("a"), type: .string, value: bytes("v")),
            ChangeEvent(kind: "hset", key: [0xff], type: .hash), ChangeEvent(kind: "del", key: bytes("a"), type: nil),
            ChangeEvent(kind: "flush", key: [], type: nil),
        ]
        (expected[0].revision, expected[0].shard) = (7, 3)
        (expected[1].database, expected[1].expiresAt, expected[1].time) = (2, 9, 5)
        (expected[2].isSuperseded, expected[3].flushedSlots) = (true, 0...1023)
        try await withNodes([{ _ in Self.page("A", Self.set, expiring, removal, flush) }]) { client in
            let updates = try await client.changes(prefix: "").prefix(5).reduce(into: []) { $0.append($1) }
            #expect(updates == expected.map(ChangeUpdate.change) + [Self.progress("A")])
        }
    }

    @Test(arguments: [true, false])
    func `a stream resumes from its position at another node`(isSilent: Bool) async throws {
        let first: @Sendable (String) -> (Int, String)? = { path in
            path.contains("from=now") ? Self.page("A") : isSilent ? nil : (503, "")
        }
        let second: @Sendable (String) -> (Int, String)? = { path in
            if path.contains("from=now") { return Self.page("A") }
            return path.contains("from=A&") ? Self.page("B") : (410, #"{"code":"compacted","oldest":"Z"}"#)
        }
        var query = ChangeQuery(key: bytes("a"))
        query.progressInterval = .milliseconds(1)
        try await withNodes([first, second]) { client in
            let updates = try await client.changes(query).reduce(into: []) { $0.append($1) }
            #expect(updates == [Self.progress("A"), Self.progress("B"), .compacted(oldest: ChangePosition("Z"))])
        }
    }

    @Test func `a page that is too slow at every node gets more time`() async throws {
        let node: @Sendable (String) -> (Int, String)? = { _ in nil }
        try await withNodes([node, node], timeout: .milliseconds(200)) { client in
            var reader = ChangeReader(client, ChangeQuery(key: bytes("a")), from: ChangePosition("A"))
            let first = reader.patience
            for _ in 0..<20 where reader.patience == first { _ = try await reader.next() }
            #expect(reader.patience >= first * 2)
        }
    }

    @Test func `an outage is thrown at the start, and is reported later`() async throws {
        let isDown = Flag()
        isDown.value = true
        try await withNodes([{ _ in isDown.value ? (503, "") : Self.page("A") }], timeout: .seconds(1)) { client in
            /// Takes the node down after the first page, and brings it back when the client reports the interruption.
            func survive() async throws -> Bool {
                var wasInterrupted = false
                for try await update in client.changes(prefix: "") {
                    isDown.value = update == Self.progress("A")
                    if isDown.value, wasInterrupted { return true }
                    if case .interrupted = update { wasInterrupted = true }
                }
                return false
            }
            await #expect(throws: ClientError.self) { try await survive() }
            isDown.value = false
            // Retry, because on a busy machine even the first request can exceed the short timeout.
            var hasSurvived: Bool?
            for _ in 0..<60 where hasSurvived == nil { hasSurvived = try? await survive() }
            #expect(hasSurvived == true)
        }
    }

    @Test(arguments: [
        (409, #"{"code":"changes_off","message":"off"}"#), (200, "{"),
        (200, #"{"events":[{"kind":"flush","slots":[2,1]}],"position":"A"}"#),
    ])
    func `a refusal or a malformed page ends the stream with an error`(status: Int, body: String) async throws {
        try await withNodes([{ _ in (status, body) }]) { client in
            var stream = client.changes(prefix: "").makeAsyncIterator()
            await #expect(throws: ClientError.self) { try await stream.next() }
            let end = try await stream.next()
            #expect(end == nil)
        }
    }

    @Test func `a waiting stream ends when its task is cancelled, and fails after a shutdown`() async throws {
        try await withNodes([{ _ in nil }]) { client in
            let reading = Task { try await client.changes(prefix: "").first { _ in true } }
            reading.cancel()
            let first = try await reading.value
            #expect(first == nil)
            await client.shutdown()
            await #expect(throws: ClientError.closed) { try await client.changes(prefix: "").first { _ in true } }
        }
    }

    @Test func `a query names its selection, and is checked`() {
        var query = ChangeQuery(prefix: [0xff], key: bytes("a b"))
        (query.database, query.keysOnly) = (nil, true)
        let path =
            "/v1/changes/page?from=oldest&limit=1000&database=all&prefix=%FF&key=a%20b&keys_only=true&wait=5000ms"
        #expect(query.path(after: .oldest, waits: true) == path)
        query.progressInterval = .zero
        #expect(throws: ClientError.self) { try query.check() }
    }
}

private final class Flag: Sendable {
    private let state = Mutex(false)

    var value: Bool {
        get { state.withLock { $0 } }
        set { state.withLock { $0 = newValue } }
    }
}

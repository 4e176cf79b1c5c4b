import HTTPTypes
import Hummingbird
import KVAccess
import KVBase
import KVFakeService
import KVRequests
import KVService
import KVTelemetry
import Logging
import NIOConcurrencyHelpers
import NIOCore
import NIOEmbedded
import NIOHTTP1
import Testing

@testable import KVHTTP

/// A channel with only this handler, so that tests can read the requests that it passes on.
private struct Connection {
    let service: FakeService
    let channel = EmbeddedChannel()
    private let written = NIOLockedValueBox(ByteBuffer())

    init(_ service: FakeService, _ settings: HTTPSettings = HTTPSettings(), authenticator: Authenticator? = nil) throws
    {
        self.service = service
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let server = HTTPServerContext(service, authenticator: authenticator, settings, MetricRegistry(), logger)
        let (stalled, idle) = (StalledReader(timeout: .seconds(60)), IdleConnection(settings))
        let plain = PlainRequestHandler(server, on: channel, RequestDecoder(idle), stalled, idle)
        try channel.pipeline.syncOperations.addHandlers([HTTPResponseEncoder(), plain, stalled, idle])
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
    }

    /// Delivers a request as a single socket read.
    func send(_ method: HTTPMethod, _ target: String, _ headers: [(String, String)] = [], body: String? = nil) throws {
        for part in Self.parts(method, target, headers, body) { channel.pipeline.fireChannelRead(part) }
        channel.pipeline.fireChannelReadComplete()
        try channel.throwIfErrorCaught()
    }

    static func parts(
        _ method: HTTPMethod,
        _ target: String,
        _ headers: [(String, String)] = [],
        _ body: String? = nil
    ) -> [HTTPServerRequestPart] {
        let length = body.map { [("Content-Length", String($0.utf8.count))] } ?? []
        let fields = HTTPHeaders([("Host", "x")] + length + headers)
        let head = HTTPRequestHead(version: .http1_1, method: method, uri: target, headers: fields)
        let parts = [.head(head), body.map { .body(ByteBuffer(string: $0)) }, .end(nil)] as [HTTPServerRequestPart?]
        return parts.compactMap { $0 }
    }

    /// The next whole answer; nil if none is there.
    func answer() throws -> Answer? {
        while let piece = try channel.readOutbound(as: IOData.self) {
            if case .byteBuffer(var bytes) = piece { written.withLockedValue { _ = $0.writeBuffer(&bytes) } }
        }
        return written.withLockedValue { Self.answer(&$0) }
    }

    private static func answer(_ written: inout ByteBuffer) -> Answer? {
        let text = String(buffer: written)
        guard let end = text.firstRange(of: "\r\n\r\n") else { return nil }
        let lines = text[..<end.lowerBound].split(separator: "\r\n")
        var fields = HTTPFields()
        for line in lines.dropFirst() {
            let parts = line.split(separator: ": ", maxSplits: 1)
            if let name = HTTPField.Name(String(parts[0])) {
                fields.append(HTTPField(name: name, value: String(parts[1])))
            }
        }
        let isChunked = fields[.transferEncoding] == "chunked"
        // In these tests, a chunked response has only its terminating chunk.
        let length = isChunked ? 5 : Int(fields[.contentLength] ?? "0") ?? 0
        written.moveReaderIndex(forwardBy: text[..<end.upperBound].utf8.count)
        let body = written.readString(length: length) ?? ""
        let status = lines.first?.split(separator: " ").dropFirst().first.flatMap { Int($0) }
        return Answer(status: status ?? 0, headers: fields, body: isChunked ? "" : body)
    }

    /// The method and target of each request that was passed on.
    func passed() throws -> [String] {
        var found: [String] = []
        while let part = try channel.readInbound(as: HTTPServerRequestPart.self) {
            if case .head(let head) = part { found.append("\(head.method) \(head.uri)") }
        }
        return found
    }
}

@Suite struct PlainRequestHandlerTests {
    private static let plain: [(method: HTTPMethod, target: String, body: String?)] = [
        (.GET, "/v1/kv/a", nil), (.PUT, "/v1/kv/a", "one"), (.GET, "/v1/kv/a", nil), (.PUT, "/v1/kv/a", ""),
        (.GET, "/v1/kv/a", nil),
        (.DELETE, "/v1/kv/a", nil), (.GET, "/v1/kv/a", nil), (.DELETE, "/v1/kv/a", nil),
    ]

    @Test(arguments: [nil] + ServiceError.Code.all, [[], ["https://a.example"]])
    func `an answer is the one that the server behind gives`(code: ServiceError.Code?, origins: [String]) async throws {
        var settings = HTTPSettings()
        settings.crossOrigins = origins
        try await HTTPHarness.run(settings: settings) { [settings] http async throws in
            let connection = try Connection(FakeService(), settings)
            for service in [http.service, connection.service] {
                service.fail(with: code.map { ServiceError($0, "for the test", leader: NodeID(2)) })
            }
            for (method, target, body) in Self.plain {
                try connection.send(method, target, [("X-Request-Id", "7")], body: body)
                let ours = try #require(try connection.answer())
                let verb = try #require(HTTPRequest.Method(method.rawValue))
                Self.compare(ours, with: try await http.send(verb, target, [.requestID: "7"], body: body))
            }
            #expect(try connection.passed().isEmpty)
        }
    }

    private static func compare(_ fast: Answer, with normal: Answer, _ comment: Comment? = nil) {
        var (fast, normal) = (fast, normal)
        #expect(fast.headers[.date]?.hasSuffix(" GMT") == true, comment)
        #expect(fast.headers[.cacheControl] == "no-store", comment)
        fast.headers[.date] = nil
        // On a real socket, Content-Length is also stripped from the general server's 204 response.
        if normal.status == 204 { normal.headers[.contentLength] = nil }
        #expect(fast.status == normal.status, comment)
        #expect(fast.body == normal.body, comment)
        #expect(Set(fast.headers) == Set(normal.headers), comment)
    }

    /// The values with which a header takes the fast path, and those with which it must not.
    private static func samples(of header: RequestHeader?) -> (fast: [String], passed: [String]) {
        switch header {
        case nil: (["10.0.0.1"], [])
        // These two samples repeat a header of the request, or announce a body that does not belong there.
        case .host: ([], ["y"])
        case .contentLength: ([], ["3"])
        case .connection: (["Keep-Alive", "Upgrade, HTTP2-Settings"], ["close", "keep-alive, close"])
        case .proxyConnection: (["Keep-Alive"], ["close", "upgrade"])
        case .upgrade: (["h2c"], ["websocket"])
        case .expect: ([], ["100-continue"])
        case .contentRange: ([], ["bytes 0-1/2"])
        case .transferEncoding: ([], ["chunked"])
        case .authorization: (["Bearer t"], [])
        case .cookie: (["kv-login-=secret; balancer=1"], [])
        case .userAgent: (["curl/8.0", "Mozilla/5.0 (Windows NT) PowerShell/7"], [browserAgent])
        case .origin: ([], ["https://a.example", "null"])
        case .fetchSite: ([], ["cross-site", "same-origin"])
        case .fetchDestination: ([], ["document"])
        case .accessControlRequestMethod: ([], ["PUT"])
        case .kvConsole: ([], ["1"])
        case .requestID: (["8"], ["a b"])
        case .accept: (["text/html", "application/json"], [])
        case .ifMatch, .ifNoneMatch: ([], ["*", "\"1\""])
        case .idempotencyKey, .kvSession, .kvSequence: ([], ["1"])
        case .kvRedirect: ([], ["true", "x"])
        case .lastEventID: (["x"], [])
        }
    }

    @Test(arguments: [nil] + RequestHeader.allCases)
    func `with each header, both paths answer alike or the request is passed on`(header: RequestHeader?) async throws {
        let (name, samples) = (header?.rawValue ?? "x-forwarded-for", Self.samples(of: header))
        try await HTTPHarness.run { http async throws in
            let connection = try Connection(FakeService())
            for (method, target, body) in Self.plain {
                for value in samples.fast {
                    var fields: HTTPFields = [.requestID: "7"]
                    fields[.field(name)] = value
                    try connection.send(method, target, fields.map { ($0.name.rawName, $0.value) }, body: body)
                    let fast = try #require(try connection.answer())
                    let verb = try #require(HTTPRequest.Method(method.rawValue))
                    Self.compare(
                        fast,
                        with: try await http.send(verb, target, fields, body: body),
                        "\(method) \(value)"
                    )
                }
                for value in samples.passed {
                    let fresh = try Connection(FakeService())
                    try fresh.send(method, target, [(name, value)], body: body)
                    #expect(try fresh.passed() == ["\(method) \(target)"], "\(value)")
                }
            }
        }
    }

    @Test func `handlers see only the listed headers, with all their values`() {
        let fields: HTTPFields = [.cookie: "a=1; b=2", .field("Traceparent"): "x", .ifMatch: "*", .range: "bytes=0-1"]
        let head = HTTPRequest(method: .get, scheme: "http", authority: "x", path: "/", headerFields: fields)
        let seen = Request(head: head, body: RequestBody(buffer: ByteBuffer())).withoutIgnoredHeaders
        #expect(seen.headers == [.cookie: "a=1; b=2", .ifMatch: "*"])
        #expect(seen.head.authority == "x")
    }

    @Test func `a collection is not served as a string, but can be deleted`() throws {
        let connection = try Connection(FakeService())
        var batch = RequestBatch()
        batch.collection(.sadd, ["a", "member"].map { Array($0.utf8) }, tag: 0)
        connection.service.submit(batch, to: GatheringSink(count: 1) { _ in })
        try connection.send(.GET, "/v1/kv/a")
        let answer = try #require(try connection.answer())
        #expect(answer.status == 409 && answer.body.hasPrefix(#"{"code":"wrong_type""#))
        try connection.send(.DELETE, "/v1/kv/a")
        #expect(try connection.answer()?.status == 204)
        try connection.send(.GET, "/v1/kv/a")
        #expect(try connection.answer()?.status == 404)
    }

    @Test func `a key that expires says when`() throws {
        let connection = try Connection(FakeService())
        var batch = RequestBatch()
        Array("a".utf8).withUnsafeBytes { batch.put($0, $0, tag: 0, expiry: .after(milliseconds: 1_000)) }
        connection.service.submit(batch, to: GatheringSink(count: 1) { _ in })
        try connection.send(.GET, "/v1/kv/a")
        #expect(try connection.answer()?.headers[.expiresAt] == String(connection.service.now + 1_000))
    }

    @Test func `a request in pieces is for the server behind, and so is what follows until it is answered`() throws {
        let connection = try Connection(FakeService())
        let parts = Connection.parts(.PUT, "/v1/kv/a", [], "v")
        connection.channel.pipeline.fireChannelRead(parts[0])
        connection.channel.pipeline.fireChannelReadComplete()
        connection.channel.pipeline.fireChannelRead(parts[1])
        connection.channel.pipeline.fireChannelRead(parts[2])
        connection.channel.pipeline.fireChannelReadComplete()
        try connection.send(.GET, "/v1/kv/a")
        #expect(try connection.passed() == ["PUT /v1/kv/a", "GET /v1/kv/a"])
        #expect(connection.service.counts.requests == 0)
        for _ in 0..<2 {
            connection.channel.write(
                HTTPServerResponsePart.head(HTTPResponseHead(version: .http1_1, status: .ok)),
                promise: nil
            )
            connection.channel.writeAndFlush(HTTPServerResponsePart.end(nil), promise: nil)
            #expect(try connection.answer()?.status == 200)
        }
        try connection.send(.GET, "/v1/kv/a")
        #expect(try connection.answer()?.status == 404)
        #expect(try connection.passed().isEmpty)
    }

    @Test func `requests that came together are answered in their order`() throws {
        let connection = try Connection(FakeService())
        connection.service.hold()
        let requests =
            Connection.parts(.PUT, "/v1/kv/a", [], "1") + Connection.parts(.GET, "/v1/kv/a")
            + Connection.parts(.GET, "/livez") + Connection.parts(.GET, "/v1/kv/b")
        for part in requests { connection.channel.pipeline.fireChannelRead(part) }
        connection.channel.pipeline.fireChannelReadComplete()
        #expect(connection.service.counts.requests == 1)
        #expect(try connection.answer() == nil)
        connection.service.release()
        #expect(try connection.answer()?.body == "{\"version\":\"1\"}\n")
        #expect(try connection.answer()?.body == "1")
        // Once one request is passed on, the requests pipelined after it are passed on too.
        #expect(try connection.passed() == ["GET /livez", "GET /v1/kv/b"])
    }

    @Test func `thousands that came together need no deeper stack`() throws {
        let connection = try Connection(FakeService())
        connection.service.hold()
        let parts = Connection.parts(.GET, "/v1/kv/a")
        for _ in 0..<2_000 { for part in parts { connection.channel.pipeline.fireChannelRead(part) } }
        connection.service.release()
        for _ in 0..<2_000 { #expect(try connection.answer()?.status == 404) }
    }

    @Test(arguments: [1, 5, 6, 7, 8, 40])
    func `reading goes on once what came together is answered`(count: Int) throws {
        final class Reads: ChannelOutboundHandler {
            typealias OutboundIn = HTTPServerResponsePart
            var count = 0
            func read(context: ChannelHandlerContext) { count += 1 }
        }
        let connection = try Connection(FakeService())
        let reads = Reads()
        try connection.channel.pipeline.syncOperations.addHandler(reads, position: .first)
        connection.service.hold()
        for _ in 0..<count {
            for part in Connection.parts(.GET, "/v1/kv/a") { connection.channel.pipeline.fireChannelRead(part) }
        }
        connection.channel.pipeline.fireChannelReadComplete()
        connection.channel.pipeline.read()
        // The requests are served one at a time, each in its own loop turn.
        for _ in 0..<count { connection.service.release(keepHolding: true) }
        for _ in 0..<count { #expect(try connection.answer()?.status == 404) }
        #expect(reads.count == 1)
    }

    @Test func `the end of what a client sends waits for its answer`() throws {
        final class Events: ChannelInboundHandler {
            typealias InboundIn = HTTPServerRequestPart
            var seen: [ChannelEvent] = []
            func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
                if let event = event as? ChannelEvent { seen.append(event) }
            }
        }
        let connection = try Connection(FakeService())
        let events = Events()
        try connection.channel.pipeline.syncOperations.addHandler(events)
        connection.service.hold()
        try connection.send(.GET, "/v1/kv/a")
        connection.channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        #expect(events.seen.isEmpty)
        connection.service.release()
        #expect(try connection.answer()?.status == 404)
        #expect(events.seen == [.inputClosed])
    }

    @Test func `nothing is served behind an answer that ends the connection`() throws {
        let connection = try Connection(FakeService())
        try connection.send(.GET, "/livez")
        let head = HTTPResponseHead(version: .http1_1, status: .ok, headers: ["Connection": "close"])
        connection.channel.write(HTTPServerResponsePart.head(head), promise: nil)
        connection.channel.writeAndFlush(HTTPServerResponsePart.end(nil), promise: nil)
        try connection.send(.PUT, "/v1/kv/a", body: "late")
        #expect(connection.service.counts.requests == 0)
    }

    @Test func `a client that went away meanwhile is no trouble`() throws {
        let connection = try Connection(FakeService())
        connection.service.hold()
        try connection.send(.PUT, "/v1/kv/a", body: "kept")
        connection.channel.close(promise: nil)
        connection.service.release()
        #expect(connection.service.value("a") == Array("kept".utf8))
    }

    @Test func `only who is known to be right is served here, and only for as long as it holds`() async throws {
        let control = AccessControl()
        let users = Users(control)
        let grant = AccessGrant(.all, prefix: Array("a".utf8))
        try await users.change(.bootstrap("root", hash: "rootroot", isRecovery: false))
        try await users.change(.addUser("app", isAdministrator: false, passwordHash: "app:pass", grants: [grant]))
        try await users.change(.enable(true))
        let authenticator = Authenticator(control, hasher: PlainHasher(), key: [1], now: { 0 }, pool: { $0() })
        let connection = try Connection(FakeService(), authenticator: authenticator)
        // Base64 for user `app` with password `app:pass`.
        let right = [("Authorization", "Basic YXBwOmFwcDpwYXNz")]
        try connection.send(.GET, "/v1/kv/a")
        try connection.send(.GET, "/v1/kv/a", right)
        #expect(try connection.passed().count == 2)

        _ = try await authenticator.prove("app", password: Array("app:pass".utf8), from: "127.0.0.1")
        let known = try Connection(connection.service, authenticator: authenticator)
        try known.send(.GET, "/v1/kv/a", right)
        #expect(try known.answer()?.status == 404)
        try known.send(.GET, "/v1/kv/b", right)
        #expect(try known.answer()?.status == 403)
        #expect(try known.passed().isEmpty)

        // Removing a token must not invalidate the cached password check.
        try await users.change(.addToken("app", id: 7, digest: [1]))
        try await users.change(.removeToken("app", id: 7))
        try known.send(.GET, "/v1/kv/a", right)
        #expect(try known.answer()?.status == 404)

        try await users.change(.setPassword("app", hash: "other"))
        try known.send(.GET, "/v1/kv/a", right)
        #expect(try known.passed() == ["GET /v1/kv/a"])
        #expect(try known.answer() == nil)
    }
}

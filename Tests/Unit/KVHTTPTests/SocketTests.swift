import KVBase
import KVFakeService
import KVRequests
import KVTelemetry
import Logging
import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import KVHTTP

@Suite struct SocketTests {
    /// Sends `text` to a new server, and returns everything received until the server closes the connection.
    ///
    /// If `ends` is set, the client half-closes after sending.
    func exchange(
        _ text: String,
        ends: Bool = false,
        readsLate: Bool = false,
        limits: RequestLimits = RequestLimits(),
        settings: HTTPSettings = HTTPSettings(),
        service given: FakeService? = nil
    ) async throws -> (text: String, service: FakeService) {
        let service = given ?? FakeService(limits: limits)
        let (addresses, listening) = AsyncStream<SocketAddress>.makeStream()
        let server = HTTPServer(
            service: service,
            settings: settings,
            metrics: MetricRegistry(),
            on: MultiThreadedEventLoopGroup.singleton,
            host: "127.0.0.1",
            port: 0,
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() },
            onListening: { listening.yield($0) }
        )
        return try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await server.run() }
            defer { group.cancelAll() }
            var iterator = addresses.makeAsyncIterator()
            let address = try #require(await iterator.next())
            let collector = Collector(sending: text)
            let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                .channelOption(.allowRemoteHalfClosure, value: true)
                .channelOption(.autoRead, value: !readsLate)
                .channelInitializer { channel in channel.pipeline.addHandler(collector) }
                .connect(to: address).get()
            // Ignore the error if the server has already closed the connection.
            if ends { try? await channel.close(mode: .output) }
            return (try await collector.whole(channel), service)
        }
    }

    @Test func `a body of the length that was said is taken`() async throws {
        let (answer, service) = try await exchange(
            "PUT /v1/kv/a%2Fb HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\nConnection: close\r\n\r\nabc"
        )
        #expect(answer.hasPrefix("HTTP/1.1 200 OK\r\n"))
        #expect(service.value("a/b") == Array("abc".utf8))
    }

    @Test func `a chunked body is taken`() async throws {
        let (answer, service) = try await exchange(
            "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\nConnection: close\r\n\r\n"
                + "2\r\nab\r\n1\r\nc\r\n0\r\n\r\n"
        )
        #expect(answer.hasPrefix("HTTP/1.1 200 OK\r\n"))
        #expect(service.value("a") == Array("abc".utf8))
    }

    @Test(arguments: [
        "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\nabc",
        "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nabc",
        "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n",
        "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\nabc\r\n",
        "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: gzip, chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n",
        "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: abc\r\n\r\nabc",
        "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: -1\r\n\r\n",
        "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\nContent-Length: 4\r\n\r\nabcd",
        "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
    ])
    func `a body that is not what its head says is never stored`(request: String) async throws {
        let (answer, service) = try await exchange(request, ends: true)
        #expect(answer.isEmpty || answer.hasPrefix("HTTP/1.1 400 "), "\(answer)")
        #expect(service.counts.requests == 0)
    }

    @Test(arguments: [
        ("GET /\(String(repeating: "a", count: 90_000)) HTTP/1.1\r\nHost: x\r\n\r\n", "over 80 KiB"),
        ("GET / HTTP/1.1\r\nHost: x\r\na: \(String(repeating: "a", count: 90_000))\r\n\r\n", "over 80 KiB"),
        ("PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: abc\r\n\r\n", "Content-Length is not a number"),
        (
            "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\nContent-Length: 4\r\n\r\nabcd",
            "Content-Length is repeated"
        ),
        ("FOO / HTTP/1.1\r\nHost: x\r\n\r\n", "unknown HTTP method"),
        ("GET /v1/kv/\u{fc} HTTP/1.1\r\nHost: x\r\n\r\n", "must be percent-encoded"),
        ("GET /v1/kv/\u{1} HTTP/1.1\r\nHost: x\r\n\r\n", "must be percent-encoded"),
        ("nonsense\r\n\r\n", "unknown HTTP method"),
        ("PUT /v1/kv/a HTTP/1.1\r\nContent-Length: 1\r\n\r\nx", "one Host header"),
        ("GET /v1/kv/a HTTP/1.1\r\nHost: x\r\nhost: y\r\n\r\n", "one Host header"),
    ])
    func `what is no HTTP is refused with a reason, in the shape of every error`(
        request: String,
        reason: String
    ) async throws {
        let (answer, service) = try await exchange(request, ends: true)
        #expect(answer.hasPrefix("HTTP/1.1 400 Bad Request\r\n"), "\(answer)")
        let parts = answer.split(separator: "\r\n\r\n", maxSplits: 1)
        let body = try #require(parts.count == 2 ? parts[1] : nil, "\(answer)")
        #expect(body.hasPrefix(#"{"code":"bad_request","message":"#) && body.contains(reason), "\(body)")
        #expect(answer.lowercased().contains("content-length: \(body.utf8.count)\r\n"))
        #expect(answer.lowercased().contains("connection: close\r\n"))
        #expect(answer.lowercased().contains("cache-control: no-store\r\n"))
        #expect(answer.firstMatch(of: /\r\n[Dd]ate: [^\r]+ GMT\r\n/) != nil, "\(answer)")
        #expect(service.counts.requests == 0)
    }

    @Test func `bodies are refused where there is no room for those of all clients`() async throws {
        var settings = HTTPSettings()
        settings.bodyBytesTotalMax = 2
        let (answer, service) = try await exchange(
            "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n",
            settings: settings
        )
        #expect(answer.hasPrefix("HTTP/1.1 429 "), "\(answer)")
        #expect(answer.contains("buffer for request bodies (2 bytes) is full"))
        #expect(service.counts.requests == 0)
    }

    @Test func `a body that is said to be too long is refused before it comes`() async throws {
        let (answer, service) = try await exchange(
            "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: 99999999\r\n\r\nab",
            limits: RequestLimits(keyBytesMax: 10, valueBytesMax: 1_000)
        )
        #expect(answer.hasPrefix("HTTP/1.1 413 "))
        #expect(answer.lowercased().contains("connection: close\r\n"))
        #expect(service.counts.requests == 0)
    }

    @Test(arguments: ["close", "keep-alive"])
    func `a client that sends all of a body before it reads hears that it is too long`(connection: String) async throws
    {
        // More than the socket buffers of both sides can hold.
        let body = String(repeating: "x", count: 32 << 20)
        let (answer, service) = try await exchange(
            "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nConnection: \(connection)\r\nContent-Length: \(body.utf8.count)\r\n\r\n"
                + body,
            readsLate: true,
            limits: RequestLimits(valueBytesMax: 4 << 20)
        )
        #expect(answer.hasPrefix("HTTP/1.1 413 "), "\(answer)")
        #expect(service.counts.requests == 0)
    }

    @Test func `a client that never ends a refused body is let go`() async throws {
        var settings = HTTPSettings()
        settings.lingerTimeout = .milliseconds(20)
        let (answer, _) = try await exchange(
            "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: 999999999\r\n\r\nab",
            settings: settings
        )
        #expect(answer.hasPrefix("HTTP/1.1 413 "))
    }

    @Test func `a client that waits for leave to send its body gets it, unless the body is too long`() async throws {
        let limits = RequestLimits(keyBytesMax: 10, valueBytesMax: 4)
        for (length, first) in [(3, "HTTP/1.1 100 Continue\r\n"), (5, "HTTP/1.1 413 ")] {
            let (answer, _) = try await exchange(
                "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nConnection: close\r\n"
                    + "Content-Length: \(length)\r\n\r\nabc",
                ends: true,
                limits: limits
            )
            #expect(answer.hasPrefix(first), "\(answer)")
        }
    }

    @Test func `a body that takes too long is given up`() async throws {
        var settings = HTTPSettings()
        settings.bodyTimeout = .milliseconds(20)
        let (answer, service) = try await exchange(
            "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\nab",
            settings: settings
        )
        #expect(answer.isEmpty || answer.hasPrefix("HTTP/1.1 408 "), "\(answer)")
        #expect(service.counts.requests == 0)
    }

    @Test func `an idle connection is closed`() async throws {
        var settings = HTTPSettings()
        settings.idleTimeout = .milliseconds(500)
        let (answer, _) = try await exchange("GET /livez HTTP/1.1\r\nHost: x\r\n\r\n", settings: settings)
        #expect(answer.hasPrefix("HTTP/1.1 200 OK\r\n"))
    }

    @Test(
        arguments: [
            ("GET /livez HTTP/1.0\r\n\r\n", "close"),
            ("GET /livez HTTP/1.1\r\nHost: x\r\nConnection: TE, close\r\n\r\n", "close"),
            ("GET /livez HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n", "keep-alive"),
            ("GET /livez HTTP/1.1\r\nHost: x\r\n\r\n", nil),
        ] as [(String, String?)]
    )
    func `a connection ends after its answer where the client expects it, and is said to stay where it asks`(
        request: String,
        word: String?
    ) async throws {
        var settings = HTTPSettings()
        settings.idleTimeout = word == "close" ? .seconds(600) : .seconds(2)
        let answer = try await exchange(request, settings: settings).text.lowercased()
        #expect(answer.hasPrefix("http/1.1 200 ok\r\n"))
        #expect(answer.components(of: "\r\nconnection: ") == (word == nil ? 0 : 1), "\(answer)")
        if let word { #expect(answer.contains("\r\nconnection: \(word)\r\n"), "\(answer)") }
    }

    @Test(arguments: [
        "GET /v1/kv/a HTTP/1.1\r\nHost: x\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\n\r\n",
        "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nContent-Length: 1\r\n\r\n1",
        "GET /livez HTTP/1.1\r\nHost: x\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\n\r\n",
    ])
    func `an offer of another protocol is ignored, and the connection stays`(request: String) async throws {
        let last = "GET /livez HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"
        for isMetricsOnly in [false, true] {
            var settings = HTTPSettings()
            settings.servesMetricsOnly = isMetricsOnly
            let answer = try await exchange(request + request + last, settings: settings).text
            #expect(answer.components(of: "HTTP/1.1 ") == 3, "\(answer)")
            #expect(answer.lowercased().components(of: "connection: close\r\n") == 1, "\(answer)")
        }
    }

    @Test func `who needs another protocol is answered by this one, once`() async throws {
        let rest = "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n"
        let answer = try await exchange("CONNECT a:1 HTTP/1.1\r\nHost: a:1\r\n\r\n" + rest).text
        #expect(answer.hasPrefix("HTTP/1.1 4"), "\(answer)")
        #expect(answer.lowercased().contains("connection: close\r\n"), "\(answer)")
        #expect(answer.components(of: "HTTP/1.1 ") == 1, "\(answer)")
    }

    @Test(arguments: [("1.0", 0), ("1.1", 1)])
    func `only a client of HTTP/1.1 is told to send its body`(version: String, interim: Int) async throws {
        let (answer, service) = try await exchange(
            "PUT /v1/kv/a HTTP/\(version)\r\nHost: x\r\nExpect: 100-continue\r\nConnection: close\r\n"
                + "Content-Length: 1\r\n\r\n1"
        )
        #expect(answer.components(of: "HTTP/1.1 100 Continue\r\n") == interim, "\(answer)")
        #expect(answer.components(of: "HTTP/1.1 200 OK\r\n") == 1, "\(answer)")
        #expect(service.value("a") == Array("1".utf8))
    }

    @Test func `a part of a value never replaces the whole`() async throws {
        let (answer, service) = try await exchange(
            "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Range: bytes 2-3/4\r\nContent-Length: 2\r\n"
                + "Connection: close\r\n\r\ncd"
        )
        #expect(answer.hasPrefix("HTTP/1.1 400 "), "\(answer)")
        #expect(answer.contains("Content-Range is not supported"), "\(answer)")
        #expect(service.counts.requests == 0)
    }

    @Test func `requests follow each other on one connection`() async throws {
        let (answer, _) = try await exchange(
            "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\n1GET /v1/kv/a HTTP/1.1\r\nHost: x\r\n\r\n"
                + "HEAD /v1/kv/a HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"
        )
        #expect(answer.components(of: "HTTP/1.1 200 OK\r\n") == 3)
        #expect(answer.lowercased().components(of: "content-length: 1\r\n") == 2)
    }
}

extension String {
    fileprivate func components(of part: String) -> Int { ranges(of: part).count }
}

/// Sends a request on connecting, and collects the response until the server closes the connection.
private final class Collector: ChannelInboundHandler, Sendable {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let request: String
    private let text = Mutex("")

    init(sending request: String) { self.request = request }

    func channelActive(context: ChannelHandlerContext) {
        let channel = context.channel
        context.writeAndFlush(Self.wrapOutboundOut(ByteBuffer(string: request)))
            .whenComplete { _ in
                channel.setOption(.autoRead, value: true).whenFailure { _ in channel.close(promise: nil) }
            }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let part = String(buffer: Self.unwrapInboundIn(data))
        text.withLock { $0 += part }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event as? ChannelEvent == .inputClosed { context.close(promise: nil) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    func whole(_ channel: any Channel) async throws -> String {
        try await channel.closeFuture.get()
        return text.withLock { $0 }
    }
}

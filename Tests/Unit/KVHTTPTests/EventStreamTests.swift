import KVFakeService
import KVRequests
import KVTelemetry
import Logging
import NIOCore
import NIOPosix
import Testing

@testable import KVHTTP

/// Server-sent events over a socket.
@Suite(.timeLimit(.minutes(5))) struct EventStreamTests {
    private struct Client {
        let channel: any Channel
        var inbound: NIOAsyncChannelInboundStream<ByteBuffer>.AsyncIterator
        var rest = ""

        /// Reads through the next empty line of the stream; nil at the stream's end.
        mutating func event() async throws -> String? {
            while true {
                if let end = rest.firstRange(of: "\n\n") {
                    defer { rest.removeSubrange(..<end.upperBound) }
                    return String(rest[..<end.lowerBound])
                }
                guard let bytes = try await inbound.next() else { return nil }
                rest += String(buffer: bytes)
            }
        }
    }

    /// Sends the request from the event loop, because a task may be delayed beyond the server's idle timeout.
    private final class RequestSender: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer
        private let request: String

        init(_ request: String) { self.request = request }

        func channelActive(context: ChannelHandlerContext) {
            context.writeAndFlush(NIOAny(ByteBuffer(string: request)), promise: nil)
            context.fireChannelActive()
        }
    }

    private let service = FakeService()
    private let registry = MetricRegistry()

    /// Opens a stream with HTTP/1.0, whose body has no chunks.
    private func watch(
        _ query: String,
        header: String = "",
        settings: HTTPSettings = HTTPSettings(),
        _ body: (inout Client) async throws -> Void
    ) async throws {
        let (addresses, listening) = AsyncStream<SocketAddress>.makeStream()
        let server = HTTPServer(
            service: service,
            settings: settings,
            metrics: registry,
            on: MultiThreadedEventLoopGroup.singleton,
            host: "127.0.0.1",
            port: 0,
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() },
            onListening: { listening.yield($0) }
        )
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await server.run() }
            defer { group.cancelAll() }
            let address = try #require(await addresses.first { _ in true })
            let request = "GET /v1/changes?\(query) HTTP/1.0\r\n\(header)\r\n"
            let connection = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                .channelOption(.socketOption(.so_rcvbuf), value: 4_096)
                .connect(to: address) { channel in
                    channel.eventLoop.makeCompletedFuture {
                        try channel.pipeline.syncOperations.addHandler(RequestSender(request))
                        return try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
                    }
                }
            try await connection.executeThenClose { inbound, _ in
                var client = Client(channel: connection.channel, inbound: inbound.makeAsyncIterator())
                try await body(&client)
            }
        }
    }

    private func progress(_ revision: UInt64) -> String {
        let position = FakeService.position(revision)
        return "id: \(position)\nevent: progress\n" + #"data: {"position":"\#(position)","hasMore":false}"#
    }

    init() { service.startChanges() }

    @Test func `a stream starts with a position, and only progress has an id`() async throws {
        try await watch("prefix=a") { client async throws in
            let head = try #require(try await client.event())
            #expect(head.contains("text/event-stream") && head.hasSuffix("\r\n\r\nretry: 1000"))
            #expect(try await client.event() == progress(0))
            service.tell(set: [0x61], to: [0x31])
            #expect(
                try await client.event()?.hasPrefix("event: change\n" + #"data: {"kind":"set","key":"YQ==""#) == true
            )
            #expect(try await client.event() == progress(1))
            try await service.untilWaitingQueryCount(is: 1)
            service.tell(set: [0x62], to: [0x32])
            service.endWaits()
            #expect(try await client.event() == progress(2))
        }
    }

    @Test func `the last event's id overrides the position in the URL`() async throws {
        for key in "ab".utf8 { service.tell(set: [key], to: []) }
        try await watch("from=oldest", header: "Last-Event-ID: \(FakeService.position(1))\r\n") { client async throws in
            #expect(try await client.event()?.hasSuffix("id: \(FakeService.position(1))") == true)
            #expect(try await client.event()?.contains(#""keyUtf8":"b""#) == true)
            #expect(try await client.event() == progress(2))
        }
    }

    @Test func `a stream outlasts a failover and the idle timeout, but not a final error`() async throws {
        var settings = HTTPSettings()
        settings.idleTimeout = .milliseconds(500)
        try await watch("", settings: settings) { client async throws in
            for _ in 0..<2 { _ = try await client.event() }
            try await service.untilWaitingQueryCount(is: 1)
            service.fail(with: ServiceError(.noLeader, "why"))
            service.endWaits()
            // Four retries take longer than the idle timeout.
            while service.changeQueries.count < 6 { try await Task.sleep(for: .milliseconds(10)) }
            service.fail(with: nil)
            #expect(try await client.event() == progress(0))
            _ = try await service.keepChanges(nil)
            #expect(try await client.event()?.hasPrefix("event: failure\n" + #"data: {"code":"changes_off""#) == true)
            #expect(try await client.event() == nil)
        }
    }

    @Test func `the wait ends when the client goes`() async throws {
        try await watch("") { client async throws in
            try await service.untilWaitingQueryCount(is: 1)
            try await client.channel.close()
            try await service.untilWaitingQueryCount(is: 0)
            #expect(service.changeQueries.count == 2)
        }
    }

    @Test func `no page is read for a client that has not taken the one before, and it is let go`() async throws {
        var settings = HTTPSettings()
        settings.writeTimeout = .milliseconds(200)
        // This page is larger than the buffers of both sockets.
        service.tell(set: [0x61], to: [UInt8](repeating: 0xff, count: 6 << 20))
        try await watch("from=oldest", settings: settings) { _ in
            while service.changeQueries.isEmpty || registry.gauge(.connections, "http").value > 0 {
                try await Task.sleep(for: .milliseconds(10))
            }
            #expect(service.changeQueries.count == 1)
        }
    }
}

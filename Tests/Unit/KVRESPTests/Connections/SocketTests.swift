import KVBase
import KVFakeService
import KVRequests
import KVTelemetry
import Logging
import NIOCore
import NIOPosix
import Testing

@testable import KVRESP
@testable import KVRedisCommands

@Suite struct SocketTests {
    /// Runs `body` with a server and one client.
    ///
    /// The server has its own event loop, so the service's replies arrive from another thread.
    private func withClient(
        deadline: Duration = .seconds(30),
        keepsHalf: Bool = false,
        limits: RequestLimits = RequestLimits(),
        change: (inout RESPSettings) -> Void = { _ in },
        _ body: (FakeService, RESPServer, Client) async throws -> Void
    ) async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 2)
        let service = FakeService(limits: limits)
        var settings = RESPSettings(node: NodeID(1), softwareVersion: "0.1.0") { service.now }
        settings.sendsSequences = false
        settings.stopDeadline = deadline
        change(&settings)
        let server = RESPServer(
            service: service,
            settings: settings,
            metrics: MetricRegistry(),
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        )
        let address = try await server.start(on: group, host: "127.0.0.1", port: 0)
        let client = try await Client.connect(to: address, on: group, keepsHalf: keepsHalf)
        try await body(service, server, client)
        await server.stop()
        try await group.shutdownGracefully()
    }

    @Test func `replies from another thread reach the client in order`() async throws {
        try await withClient { service, _, client in
            service.hold()
            let commands = (0..<500).flatMap { encode(["SET", "k\($0)", "v"]) } + encode(line: "PING")
            client.send(commands)
            // Wait until the service holds all 500 requests.
            while service.heldCount < 500 { await Task.yield() }
            service.release(reversed: true)
            let answer = String(repeating: "+OK\r\n", count: 500) + "+PONG\r\n"
            let received = try await client.receive(answer.utf8.count)
            #expect(received == answer)
        }
    }

    @Test(arguments: [false, true])
    func `a client that ends immediately still gets replies larger than its socket`(quits: Bool) async throws {
        try await withClient { _, _, client in
            let value = String(repeating: "v", count: 4_000_000)
            client.send(encode(["SET", "k", value]))
            _ = try await client.receive("+OK\r\n".utf8.count)
            client.send(encode(["MGET", "k", "k", "k", "k"]) + (quits ? encode(["QUIT"]) : []))
            if !quits { try await client.channel.close(mode: .output) }
            #expect(try await client.failure() == nil)
            let count = "*4\r\n".utf8.count + 4 * "$4000000\r\n\(value)\r\n".utf8.count + (quits ? 5 : 0)
            #expect(try await client.unreadCount() == count)
        }
    }

    @Test func `stop answers what was taken, then closes`() async throws {
        try await withClient { service, server, client in
            service.hold()
            client.send(encode(line: "SET k v"))
            while service.heldCount < 1 { await Task.yield() }
            async let stopped: Void = server.stop()
            while !server.isStopping { await Task.yield() }
            service.release()
            let received = try await client.receive(5)
            #expect(received == "+OK\r\n")
            await stopped
            #expect(server.connectionCount == 0)
            try await client.channel.closeFuture.get()
        }
    }

    @Test func `stop does not wait for replies past its deadline`() async throws {
        try await withClient(deadline: .milliseconds(1)) { service, server, client in
            service.hold()
            client.send(encode(line: "SET k v"))
            while service.heldCount < 1 { await Task.yield() }
            await server.stop()
            #expect(server.connectionCount == 0)
        }
    }

    @Test func `a value over the limit that is sent whole is answered with the reason, not with a reset`()
        async throws
    {
        try await withClient(limits: RequestLimits(valueBytesMax: 4 << 20)) { service, _, client in
            let count = service.requestLimits.stringBytesMax + 1
            let command = Array("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$\(count)\r\n".utf8)
            client.send(command + [UInt8](repeating: 0x61, count: count) + [0x0d, 0x0a])
            client.send(encode(line: "PING"))
            let answer =
                "-ERR an argument of \(count) bytes is over limits.value_bytes (\(count - 1));"
                + " raise that setting, or split the value\r\n+PONG\r\n"
            let received = try await client.receive(answer.utf8.count)
            #expect(received == answer)
        }
    }

    @Test func `a client that keeps sending after the error is disconnected`() async throws {
        let isShort: (inout RESPSettings) -> Void = { $0.lingerBytesMax = 100 }
        try await withClient(keepsHalf: true, change: isShort) { _, server, client in
            client.send(Array("*x\r\n".utf8))
            _ = try await client.receive("-ERR Protocol error: invalid multibulk length\r\n".utf8.count)
            client.send([UInt8](repeating: 0x61, count: 1_000))
            while server.connectionCount > 0 { await Task.yield() }
        }
    }
}

/// A client that collects what it gets.
private final class Client: ChannelInboundHandler, @unchecked Sendable {
    typealias InboundIn = ByteBuffer

    // SENDABLE: touched on the channel's loop only.
    private var bytes = ByteBuffer()
    private var waiting: (count: Int, promise: EventLoopPromise<String>)?
    private var error: (any Error)?
    let channel: any Channel

    init(_ channel: any Channel) { self.channel = channel }

    /// Connects a client, which may keep its side open after the server has closed.
    static func connect(
        to address: SocketAddress,
        on group: any EventLoopGroup,
        keepsHalf: Bool
    ) async throws -> Client {
        let channel = try await ClientBootstrap(group: group)
            .channelOption(.allowRemoteHalfClosure, value: keepsHalf).connect(to: address).get()
        let client = Client(channel)
        try await channel.pipeline.addHandler(client).get()
        return client
    }

    func send(_ bytes: [UInt8]) {
        channel.writeAndFlush(ByteBuffer(bytes: bytes), promise: nil)
    }

    func receive(_ count: Int) async throws -> String {
        let promise = channel.eventLoop.makePromise(of: String.self)
        channel.eventLoop.execute {
            self.waiting = (count, promise)
            self.check()
        }
        return try await promise.futureResult.get()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var part = Self.unwrapInboundIn(data)
        bytes.writeBuffer(&part)
        check()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { self.error = error }

    /// Waits for the connection to end, and returns its error, if any.
    func failure() async throws -> String? {
        try await channel.closeFuture.get()
        return try await channel.eventLoop.submit { [self] in error.map { "\($0)" } }.get()
    }

    func unreadCount() async throws -> Int {
        try await channel.eventLoop.submit { [self] in bytes.readableBytes }.get()
    }

    private func check() {
        guard let waiting, bytes.readableBytes >= waiting.count else { return }
        self.waiting = nil
        waiting.promise.succeed(bytes.readString(length: waiting.count) ?? "")
    }
}

import Foundation
import KVListening
import KVTLS
import KVTestSupport
import Logging
import NIOCore
import NIOPosix
import NIOSSL
import Testing

@testable import KVSockets

enum Security {
    case plain
    case tls

    static let hasOpenSSL = FileManager.default.isExecutableFile(atPath: "/usr/bin/openssl")
    static let available: [Self] = hasOpenSSL ? [.plain, .tls] : [.plain]
}

/// Records what one end of a connection receives.
///
/// SENDABLE: used only on the event loop, or after its shutdown.
final class Recorder: ByteStreamOwner, ChannelInboundHandler, @unchecked Sendable {
    typealias InboundIn = ByteBuffer

    var onInput: (ByteBuffer) -> Void = { _ in }
    var onClose: () -> Void = {}
    var isPeer = false
    private(set) var bytes = ByteBuffer()
    private(set) var hasInputEnded = false
    private(set) var isClosed = false

    var text: String { String(buffer: bytes) }

    func streamReceived(_ input: ByteBuffer) {
        #expect(!isClosed)
        bytes.writeImmutableBuffer(input)
        onInput(input)
    }

    func streamInputEnded() { hasInputEnded = true }

    func streamQueueChanged() { #expect(!isClosed) }

    func streamClosed() {
        #expect(!isClosed)
        (isClosed, hasInputEnded) = (true, true)
        onClose()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { streamReceived(Self.unwrapInboundIn(data)) }

    func channelInactive(context: ChannelHandlerContext) { streamClosed() }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event as? ChannelEvent == .inputClosed { streamInputEnded() }
    }
}

/// A stream under test, and the SwiftNIO channel of its client.
struct Connection {
    let stream: any ByteStream
    let channel: any Channel
    let server = Recorder()
    let client = Recorder()

    func write(_ text: String) { channel.writeAndFlush(ByteBuffer(string: text), promise: nil) }

    func setClientReading(_ isReading: Bool) throws { try channel.syncOptions?.setOption(.autoRead, value: isReading) }

    /// Sends until the stream is not writable, and returns the number of bytes.
    @discardableResult
    func fillQueue() -> Int {
        let block = ByteBuffer(repeating: 7, count: 100_000)
        var count = 0
        while stream.isWritable, count < 100 << 20 {
            stream.send(block)
            count += block.readableBytes
        }
        return count
    }

    /// Resets the connection from the client's side, without a TLS alert.
    func reset() {
        _ = (channel as? any SocketOptionProvider)?.setSoLinger(linger(l_onoff: 1, l_linger: 0))
        channel._channelCore.close0(error: ChannelError.eof, mode: .all, promise: nil)
    }
}

/// Runs a listener, its clients and a test on one event loop, so no event is handled between the test's `await`s.
actor Loopback {
    private static let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    private static let contexts = Task {
        let folder = FileManager.default.temporaryDirectory.appending(path: "kv-sockets-\(UUID())").path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        try await NIOThreadPool.singleton.runIfActive {
            let process = Process()
            process.executableURL = Project.file("scripts/certificates")
            process.arguments = ["--out", folder, "n1"]
            process.standardOutput = FileHandle.nullDevice
            try process.run()
            process.waitUntilExit()
        }
        return try TLSContexts(TLSFiles(certificate: folder + "/n1.pem", key: folder + "/n1.key"), logger: logger)
    }

    let loop: any EventLoop
    private var accepted: (any ByteStream)?

    nonisolated var unownedExecutor: UnownedSerialExecutor { loop.executor.asUnownedSerialExecutor() }

    private init(_ loop: any EventLoop) { self.loop = loop }

    /// Runs a test, and then shuts the loop down.
    static func run<Value: Sendable>(_ test: @Sendable (isolated Loopback) async throws -> Value) async throws -> Value
    {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let result: Result<Value, any Error>
        do { result = .success(try await test(Loopback(group.next()))) } catch { result = .failure(error) }
        try await group.shutdownGracefully()
        return try result.get()
    }

    /// Returns a connection whose stream is not open yet, and whose client has sent nothing.
    func accept(_ security: Security) async throws -> Connection {
        let contexts = security == .tls ? try await Self.contexts.value : nil
        let listener = try await SocketListener(
            host: "127.0.0.1",
            port: 0,
            on: loop,
            keepAliveDelay: .seconds(300),
            policy: AcceptPolicy(Self.logger, nil)
        ) { [self] stream in
            let bound = NIOLoopBound(stream, eventLoop: loop)
            assumeIsolated { $0.accepted = bound.value }
        }
        let channel = try await ClientBootstrap(group: loop).channelOption(.allowRemoteHalfClosure, value: true)
            .connect(to: listener.address).get()
        try await until { accepted != nil }
        await listener.stop()
        guard var stream = accepted.take() else { throw ChannelError.eof }
        if let contexts { stream = contexts.secureClient(stream) }
        let connection = Connection(stream: stream, channel: channel)
        try channel.pipeline.syncOperations.addHandler(connection.client)
        return connection
    }

    /// Returns an open connection whose handshake is complete.
    func connect(_ security: Security) async throws -> Connection {
        let connection = try await accept(security)
        connection.stream.open(for: connection.server)
        if security == .tls {
            try startHandshake(connection)
            try await connection.channel.writeAndFlush(ByteBuffer()).get()
            try await untilIdle()
        }
        return connection
    }

    func startHandshake(_ connection: Connection) throws {
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.certificateVerification = .none
        configuration.trustRoots = .certificates([])
        configuration.shutdownTimeout = .milliseconds(10)
        let handler = try NIOSSLClientHandler(context: NIOSSLContext(configuration: configuration), serverHostname: nil)
        try connection.channel.pipeline.syncOperations.addHandler(handler, position: .first)
    }

    /// Lets the loop run until the condition holds.
    func until(at location: SourceLocation = #_sourceLocation, _ condition: () -> Bool) async throws {
        for _ in 0..<20_000 {
            if condition() { return }
            try await Task.sleep(for: .milliseconds(1))
        }
        Issue.record("the condition never held", sourceLocation: location)
        throw CancellationError()
    }

    /// Waits until no socket is ready; a socket that stays ready would make the loop spin.
    func untilIdle(at location: SourceLocation = #_sourceLocation) async throws {
        var set = pollfd(fd: try await SocketSet.of(loop).get().descriptor, events: Int16(POLLIN), revents: 0)
        try await until(at: location) { poll(&set, 1, 0) == 0 }
    }
}

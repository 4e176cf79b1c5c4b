import GRPCCore
import GRPCNIOTransportHTTP2TransportServices
package import KVAccess
import KVListening
import KVRequests
package import KVService
package import KVTelemetry
package import Logging
package import NIOCore
import NIOHTTP2
import NIOPosix
import Synchronization

/// Serves kv.v1.KV, the standard health service and reflection over gRPC on one address.
///
/// Several event loops take turns accepting connections, and each loop runs its own grpc-swift server. A call and its
/// task stay on their connection's loop, which avoids thread switches.
package final class GRPCListener: Sendable {
    private typealias Server = GRPCServer<HTTP2ServerTransport.Custom<LoopListenerFactory>>

    private struct State {
        /// The servers that have started listening.
        ///
        /// In grpc-swift, stopping a server before it listens is an error.
        var listening: [Server] = []
        var isStopped = false
    }

    private let server: GRPCServerContext
    private let gate: ConnectionGate
    private let loops: [any EventLoop]
    private let host: String
    private let port: Int
    private let onListening: @Sendable (NIOCore.SocketAddress) -> Void
    private let state = Mutex(State())
    private let unexpectedTLS: UnexpectedTLS.Notice

    /// `onListening` receives the bound address; if `port` is 0, the system picks the port.
    package init(
        service: any KeyValueService,
        authenticator: Authenticator? = nil,
        settings: GRPCSettings = GRPCSettings(),
        metrics: MetricRegistry,
        on loops: [any EventLoop],
        host: String,
        port: Int,
        logger: Logger,
        onListening: @escaping @Sendable (NIOCore.SocketAddress) -> Void = { _ in }
    ) {
        server = GRPCServerContext(service, authenticator, settings, metrics, logger)
        gate = ConnectionGate(settings, on: loops, metrics)
        unexpectedTLS = UnexpectedTLS.Notice(logger, "grpc.tls")
        self.loops = loops
        self.host = host
        self.port = port
        self.onListening = onListening
    }

    /// Takes the slow log's threshold, the pipeline limit, and the timeouts for messages and writes from `changed`.
    package func follow(_ changed: GRPCSettings) { server.settings.live.follow(changed.live) }

    /// Listens and serves until `stop` is called or the task is cancelled.
    /// - Throws: the system's error if the address cannot be bound.
    package func run() async throws {
        let socket = try await SharedSocket(listeningOn: host, port, for: loops.count, by: loops[0])
        let services: [any RegistrableRPCService] = [server, HealthService(server), ReflectionService(server)]
        let unread = ByteBudget(
            bytesMax: server.settings.unreadBytesMax,
            partOf: server.settings.replies?.unread ?? server.settings.buffers
        )
        let servers = loops.indices.map { makeServer($0, socket.descriptors[$0], services, unread) }
        server.logger.info("serving gRPC", metadata: .keys([.address: "\(socket.address)"]))
        onListening(socket.address)
        try await withThrowingTaskGroup(of: Void.self) { group in
            for (number, server) in servers.enumerated() {
                group.addTask(executorPreference: LoopExecutor(loops[number])) { [self] in
                    guard !state.withLock(\.isStopped) else { return SharedSocket.close(socket.descriptors[number]) }
                    try await serve(server)
                }
            }
            try await group.waitForAll()
        }
    }

    private func serve(_ server: Server) async throws {
        async let listening: Void = noteListening(server)
        do { try await server.serve() } catch let error as RuntimeError { throw error.cause ?? error }
        await listening
    }

    /// Waits until the server listens or fails, and stops it if `stop` was called in the meantime.
    private func noteListening(_ server: Server) async {
        _ = await server.transport.listeningAddress
        let isStopped = state.withLock { state in
            state.listening.append(server)
            return state.isStopped
        }
        if isStopped { server.beginGracefulShutdown() }
    }

    /// Changes the connection limit without closing open connections.
    package func limitConnections(to count: Int) { gate.limit(to: count) }

    /// Stops accepting calls.
    ///
    /// To end calls that outlast `stopDeadline`, the caller must cancel `run`.
    package func stop() {
        let servers = state.withLock { state in
            state.isStopped = true
            return state.listening
        }
        for server in servers { server.beginGracefulShutdown() }
    }

    private func makeServer(
        _ number: Int,
        _ descriptor: CInt,
        _ services: [any RegistrableRPCService],
        _ unread: ByteBudget
    ) -> Server {
        let sweeper = StreamSweeper()
        sweeper.start(on: loops[number])
        let factory = LoopListenerFactory(
            loop: loops[number],
            number: number,
            descriptor: descriptor,
            settings: server.settings,
            gate: gate,
            sweeper: sweeper,
            logger: server.logger,
            unexpectedTLS: unexpectedTLS
        )
        return GRPCServer(
            transport: HTTP2ServerTransport.Custom(
                listenerFactory: factory,
                config: Self.config(server, sweeper, unread)
            ),
            services: services,
            interceptors: server.authenticator == nil ? [] : [Gatekeeper(server: server)]
        )
    }

    private static func config(
        _ server: GRPCServerContext,
        _ sweeper: StreamSweeper,
        _ unread: ByteBudget
    ) -> HTTP2ServerTransport.Custom<LoopListenerFactory>.Config {
        let settings = server.settings
        let limits = server.service.requestLimits
        let messageBytesMax = max(4 << 20, limits.valueBytesMax + limits.keyBytesMax + (64 << 10))
        var config = HTTP2ServerTransport.Custom<LoopListenerFactory>.Config.defaults
        config.rpc.maxRequestPayloadSize = messageBytesMax
        config.http2.maxConcurrentStreams = settings.streamsMax
        config.http2.targetWindowSize = settings.windowBytes
        config.connection.maxIdleTime = settings.idleTimeout
        // Closes connections whose clients ignore the request to shut down.
        config.connection.maxGraceTime = settings.stopDeadline
        config.connection.keepalive.time = settings.keepaliveInterval
        config.connection.keepalive.timeout = settings.keepaliveTimeout
        config.connection.keepalive.clientBehavior.allowWithoutCalls = true
        config.connection.keepalive.clientBehavior.minPingIntervalWithoutCalls = .seconds(10)
        config.channelDebuggingCallbacks.onAcceptHTTP2Stream = { channel in
            channel.eventLoop.makeCompletedFuture {
                try channel.pipeline.syncOperations.addHandlers(
                    [
                        StreamWatch(
                            sweeper,
                            settings,
                            unread: unread,
                            unfinished: server.unfinished,
                            messageBytesMax: messageBytesMax
                        ),
                        PlainCallHandler(server, on: channel.eventLoop),
                    ],
                    position: .first
                )
            }
        }
        return config
    }
}

/// Creates one event loop's listening channel, with our connection limits and TLS.
struct LoopListenerFactory: HTTP2ServerTransport.ListenerFactory {
    let loop: any EventLoop
    /// This loop's index in the `ConnectionGate`.
    let number: Int
    /// The listening socket.
    let descriptor: CInt
    let settings: GRPCSettings
    let gate: ConnectionGate
    let sweeper: StreamSweeper
    let logger: Logger
    let unexpectedTLS: UnexpectedTLS.Notice

    var eventLoopGroup: any EventLoopGroup { loop }

    func makeListeningChannel(
        listenerConfigurator: HTTP2ServerTransport.ListenerConfigurator,
        connectionConfigurator: HTTP2ServerTransport.ConnectionConfigurator
    ) async throws -> NIOAsyncChannel<HTTP2ServerTransport.ConnectionConfigurator.ConnectionChannel, Never> {
        let channel = try await ServerBootstrap(group: loop)
            // Accept one connection at a time, so that another event loop can take the next one.
            .serverChannelOption(.maxMessagesPerRead, value: 1)
            .serverChannelInitializer { [gate, number, logger] channel in
                listenerConfigurator.configure(channel: channel)
                    .flatMapThrowing { try gate.install(number, on: channel) }
                    .flatMap { AcceptPause.add(to: channel, logger, gate.failures) }
            }
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .bind(descriptor) { [self] channel in adopt(channel, connectionConfigurator) }
        SharedSocket.restoreBacklog(descriptor)
        return channel
    }

    /// Adds the TLS handler, if enabled, and the gRPC handlers to a new connection.
    private func adopt(
        _ channel: any Channel,
        _ configurator: HTTP2ServerTransport.ConnectionConfigurator
    ) -> EventLoopFuture<HTTP2ServerTransport.ConnectionConfigurator.ConnectionChannel> {
        do {
            let watch = ConnectionWatch(sweeper, settings)
            try channel.pipeline.syncOperations.addHandler(watch)
            if settings.secure == nil { try channel.pipeline.syncOperations.addHandler(UnexpectedTLS(unexpectedTLS)) }
            try settings.secure?(channel)
            try channel.pipeline.syncOperations.addHandlers([PrefaceCheck(gate.foreign), ConnectionFrames(watch)])
        } catch {
            channel.close(promise: nil)
            return channel.eventLoop.makeFailedFuture(error)
        }
        return configurator.configure(
            channel: channel,
            tls: settings.secure == nil ? .none : .configured(requireALPN: false)
        )
    }
}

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
/// `run` listens and returns after a graceful shutdown. It decodes, calls the service and encodes; it holds no data. Several event loops take
/// turns in accepting connections, and each has a server of the library: all of a call, its task included, runs on the loop of its
/// connection and costs no change of threads.
package final class GRPCListener: Sendable {
    private typealias Server = GRPCServer<HTTP2ServerTransport.Custom<LoopListenerFactory>>

    private struct State {
        /// Those whose channels listen: before that the library cannot stop one without an error.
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

    /// A server that is not listening yet; `onListening` hears the address (the port is the system's choice where `port` is 0).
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

    /// Listens and serves until `stop`, or until the task is cancelled.
    /// - Throws: what the system says where it cannot listen.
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

    /// Waits until a server's channel listens, or never will; where all were to stop meanwhile, it is its turn.
    private func noteListening(_ server: Server) async {
        _ = await server.transport.listeningAddress
        let isStopped = state.withLock { state in
            state.listening.append(server)
            return state.isStopped
        }
        if isStopped { server.beginGracefulShutdown() }
    }

    /// Changes how many connections may be open at once; those that are stay.
    package func limitConnections(to count: Int) { gate.limit(to: count) }

    /// Takes no more calls; what is not answered after the settings' deadline is cut off by whoever cancels `run`.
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
        // A connection that is to end and does not answer ends by this.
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

/// Makes the listening channel of one loop: our own limits and TLS, gRPC's protocol.
struct LoopListenerFactory: HTTP2ServerTransport.ListenerFactory {
    let loop: any EventLoop
    /// Which of the gate's doors it has.
    let number: Int
    /// The socket that it accepts from.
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
            // The next one is for another loop.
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

    /// Puts TLS, where it is on, and gRPC on a connection.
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

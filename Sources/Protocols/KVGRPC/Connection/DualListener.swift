import KVListening
package import KVTelemetry
package import Logging
package import NIOCore
package import NIOHPACK

/// Serves the connections of a `DualListener`; its methods run on the channel's event loop, after any TLS handshake.
package protocol DualServer: Sendable {
    var limits: CallLimits { get }

    /// Returns the function that gives each new gRPC call of the connection its handler.
    func serveCalls(on channel: any Channel) -> (CallStream, HPACKHeaders) -> Void

    /// Adds the handlers for HTTP/1 to the end of the pipeline.
    func serveHTTP1(on channel: any Channel) throws -> any TimedConnection
}

/// Offers this module's transport to another server, on a port that it shares with HTTP/1.
package final class DualListener: Sendable {
    private let gate: ConnectionGate
    private let loops: [LoopConnections]
    private let logger: Logger
    private let unexpectedTLS: UnexpectedTLS.Notice

    /// `name` is the listener's section in the configuration, and its label in metrics.
    package init(
        _ name: String,
        _ settings: GRPCSettings,
        _ metrics: MetricRegistry,
        on loops: [any EventLoop],
        _ logger: Logger
    ) {
        gate = ConnectionGate(settings, on: loops, metrics, name: name)
        unexpectedTLS = UnexpectedTLS.Notice(logger, "\(name).tls")
        (self.loops, self.logger) = (loops.map(LoopConnections.init), logger)
    }

    /// Listens and serves until `stop` is called or the task is cancelled.
    /// - Throws: the system's error if the address cannot be bound.
    package func run(
        _ server: any DualServer,
        host: String,
        port: Int,
        onListening: (SocketAddress) -> Void
    ) async throws {
        let socket = try await SharedSocket(listeningOn: host, port, for: loops.count, by: loops[0].loop)
        onListening(socket.address)
        try await withThrowingDiscardingTaskGroup { group in
            for (number, connections) in loops.enumerated() {
                group.addTask { [self, descriptor = socket.descriptors[number]] in
                    try await connections.serve(descriptor, door: number, of: gate, logger) { [self] channel in
                        let (choice, pipeline) = (ProtocolChoice(channel, server), channel.pipeline.syncOperations)
                        try connections.add(choice)
                        try server.limits.settings.secure?(channel) ?? pipeline.addHandler(UnexpectedTLS(unexpectedTLS))
                        try pipeline.addHandler(choice)
                    }
                }
            }
        }
    }

    /// Changes the connection limit without closing open connections.
    package func limitConnections(to count: Int) { gate.limit(to: count) }

    /// Stops accepting, and closes each connection once its calls have finished.
    package func stop() {
        for connections in loops { connections.loop.execute { connections.stop(isGraceful: true) } }
    }
}

/// Tells HTTP/2 from HTTP/1 by a connection's first bytes, and then leaves the pipeline.
private final class ProtocolChoice: ChannelInboundHandler, RemovableChannelHandler, TimedConnection {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private static let prefaceStart = Array("PRI ".utf8)

    let channel: any Channel
    private let server: any DualServer
    private let acceptedAt = NIODeadline.now()
    private var received = ByteBuffer()
    private var chosen: (any TimedConnection)?

    init(_ channel: any Channel, _ server: any DualServer) { (self.channel, self.server) = (channel, server) }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        received.writeImmutableBuffer(Self.unwrapInboundIn(data))
        guard received.readableBytes >= Self.prefaceStart.count else { return }
        let isHTTP2 = received.readableBytesView.starts(with: Self.prefaceStart)
        chosen = try? isHTTP2 ? serveHTTP2() : server.serveHTTP1(on: channel)
        guard chosen != nil else { return context.close(promise: nil) }
        context.fireChannelRead(Self.wrapInboundOut(exchange(&received, with: ByteBuffer())))
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    private func serveHTTP2() throws -> any TimedConnection {
        let calls = CallTable(channel, server.limits, open: server.serveCalls(on: channel))
        try channel.pipeline.syncOperations.addHandlers([
            ConnectionFrames(calls), CallTable.makeHTTP2Handler(server.limits.settings), calls,
        ])
        calls.openWindow()
        return calls
    }

    func look(_ now: NIODeadline) {
        if let chosen { return chosen.look(now) }
        if acceptedAt + TimeAmount(server.limits.settings.messageTimeout) <= now { stop() }
    }

    func stop() { if let chosen { chosen.stop() } else { channel.close(promise: nil) } }
}

import GRPCCore
import KVListening
import NIOCore
import NIOPosix

/// Accepts one event loop's connections, and hands grpc-swift the calls that need a task.
struct LoopTransport: ServerTransport {
    typealias Bytes = [UInt8]

    let connections: LoopConnections
    /// This loop's index in the `ConnectionGate`.
    let number: Int
    /// The listening socket.
    let descriptor: CInt
    let server: GRPCServerContext
    let limits: CallLimits
    let gate: ConnectionGate
    let unexpectedTLS: UnexpectedTLS.Notice

    func listen(streamHandler: @escaping TaskCall.Body) async throws {
        let channel = try await ServerBootstrap(group: connections.loop)
            // Accept one connection at a time, so that another event loop can take the next one.
            .serverChannelOption(.maxMessagesPerRead, value: 1)
            .serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try gate.install(number, on: channel) }
                    .flatMap { AcceptPause.add(to: channel, server.logger, gate.failures) }
            }
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelInitializer { channel in channel.eventLoop.makeCompletedFuture { try adopt(channel) } }
            .withBoundSocket(descriptor)
            .get()
        SharedSocket.restoreBacklog(descriptor)
        connections.loop.execute { connections.start(listeningOn: channel) }
        await withTaskCancellationHandler {
            await withDiscardingTaskGroup { group in
                for await call in connections.tasks { group.addTask { await call.run(streamHandler) } }
            }
        } onCancel: {
            connections.loop.execute { connections.stop(isGraceful: false) }
        }
        try await channel.closeFuture.get()
    }

    func beginGracefulShutdown() { connections.loop.execute { connections.stop(isGraceful: true) } }

    /// Adds the TLS handler, if enabled, and the gRPC handlers to a new connection.
    private func adopt(_ channel: any Channel) throws {
        let (settings, pipeline) = (server.settings, channel.pipeline.syncOperations)
        let calls = CallTable(channel, limits, open: CallOpener(server: server, connections: connections).open)
        try connections.add(calls)
        if settings.secure == nil { try pipeline.addHandler(UnexpectedTLS(unexpectedTLS)) }
        try settings.secure?(channel)
        try pipeline.addHandlers([
            PrefaceCheck(gate.foreign), ConnectionFrames(calls), CallTable.makeHTTP2Handler(settings), calls,
        ])
    }
}

import GRPCCore
import KVListening
import NIOCore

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
        try await connections.serve(descriptor, door: number, of: gate, server.logger, adopt: adopt) {
            await $0.run(streamHandler)
        }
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

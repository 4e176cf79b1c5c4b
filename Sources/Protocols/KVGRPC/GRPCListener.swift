package import KVAccess
import KVListening
import KVRequests
package import KVService
package import KVTelemetry
package import Logging
package import NIOCore

/// Serves kv.v1.KV, the standard health service and reflection over gRPC on one address.
///
/// Several event loops take turns accepting connections. A call and its task stay on their connection's loop, which
/// avoids thread switches.
package final class GRPCListener: Sendable {
    private let server: GRPCServerContext
    private let gate: ConnectionGate
    private let loops: [LoopConnections]
    private let host: String
    private let port: Int
    private let onListening: @Sendable (NIOCore.SocketAddress) -> Void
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
        self.loops = loops.map(LoopConnections.init)
        self.host = host
        self.port = port
        self.onListening = onListening
    }

    /// Takes the slow log's threshold, the pipeline limit, and the timeouts for messages and writes from `changed`.
    package func follow(_ changed: GRPCSettings) { server.settings.follow(changed) }

    /// Listens and serves until `stop` is called or the task is cancelled.
    /// - Throws: the system's error if the address cannot be bound.
    package func run() async throws {
        let socket = try await SharedSocket(listeningOn: host, port, for: loops.count, by: loops[0].loop)
        let (settings, sizes) = (server.settings, server.service.requestLimits)
        let limits = CallLimits(
            settings,
            unread: settings.makeUnreadBudget(),
            unfinished: server.unfinished,
            messageBytesMax: max(4 << 20, sizes.valueBytesMax + sizes.keyBytesMax + (64 << 10)),
            describeExcess: { length, bytesMax in
                let advice =
                    sizes.valueBytesMax < sizes.stringBytesMax
                    ? "gRPC carries values of up to \(sizes.valueBytesMax) bytes, so \(ServiceError.longValueAdvice)"
                    : "see limits.value_bytes"
                return "a message of \(length) bytes is over the limit of \(bytesMax); \(advice)"
            }
        )
        server.logger.info("serving gRPC", metadata: .keys([.address: "\(socket.address)"]))
        onListening(socket.address)
        try await withThrowingDiscardingTaskGroup { group in
            for (number, connections) in loops.enumerated() {
                let descriptor = socket.descriptors[number]
                group.addTask(executorPreference: LoopExecutor(connections.loop)) { [self] in
                    try await connections.serve(descriptor, door: number, of: gate, server.logger) { [self] channel in
                        try adopt(channel, into: connections, limits)
                    }
                }
            }
        }
    }

    /// Adds the TLS handler, if enabled, and the gRPC handlers to a new connection.
    private func adopt(_ channel: any Channel, into connections: LoopConnections, _ limits: CallLimits) throws {
        let (settings, pipeline) = (server.settings, channel.pipeline.syncOperations)
        let calls = CallTable(channel, limits, open: CallOpener(server: server, connections: connections).open)
        try connections.add(calls)
        if settings.secure == nil { try pipeline.addHandler(UnexpectedTLS(unexpectedTLS)) }
        try settings.secure?(channel)
        try pipeline.addHandlers([
            PrefaceCheck(gate.foreign), ConnectionFrames(calls), CallTable.makeHTTP2Handler(settings), calls,
        ])
    }

    /// Changes the connection limit without closing open connections.
    package func limitConnections(to count: Int) { gate.limit(to: count) }

    /// Stops accepting calls.
    ///
    /// To end calls that outlast `stopDeadline`, the caller must cancel `run`.
    package func stop() {
        for connections in loops { connections.loop.execute { connections.stop(isGraceful: true) } }
    }
}

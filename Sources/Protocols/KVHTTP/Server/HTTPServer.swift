package import Hummingbird
import HummingbirdCore
package import KVAccess
import KVListening
package import KVService
package import KVTelemetry
package import Logging
package import NIOCore
import ServiceLifecycle

/// Serves the HTTP API on one address.
///
/// After a graceful shutdown, `run` returns once the open requests are answered.
package struct HTTPServer: Service {
    private let server: HTTPServerContext
    private let group: any EventLoopGroup
    private let host: String
    private let port: Int
    private let onListening: @Sendable (SocketAddress) -> Void
    private let bound: ConnectionBound

    /// `onListening` receives the bound address; if `port` is 0, the system picks the port.
    package init(
        service: any KeyValueService,
        authenticator: Authenticator? = nil,
        commands: (any CommandRunner)? = nil,
        plugin: (any HTTPPlugin)? = nil,
        settings: HTTPSettings = HTTPSettings(),
        metrics: MetricRegistry,
        on group: any EventLoopGroup,
        host: String,
        port: Int,
        logger: Logger,
        onListening: @escaping @Sendable (SocketAddress) -> Void = { _ in }
    ) {
        server = HTTPServerContext(
            service,
            authenticator: authenticator,
            commands: commands,
            plugin: plugin,
            settings,
            metrics,
            logger
        )
        self.group = group
        self.host = host
        self.port = port
        self.onListening = onListening
        bound = ConnectionBound(limit: settings.connectionsMax)
    }

    /// Changes the connection limit without closing open connections.
    package func limitConnections(to count: Int) { bound.limit(to: count) }

    /// Takes the timeouts and the slow log's threshold from `changed`.
    ///
    /// Open connections keep their idle and write timeouts.
    package func follow(_ changed: HTTPSettings) { server.settings.live.follow(changed.live) }

    /// Creates the call for a request that another node has forwarded; the caller must check the user's rights.
    package func makeCall(_ request: Request, requestID: String) throws(HTTPFailure) -> HTTPCall {
        HTTPCall(server: server, request: request, target: try Target(request.head.path ?? "/"), requestID: requestID)
    }

    /// Listens and serves until a graceful shutdown or cancellation.
    /// - Throws: the system's error if the address cannot be bound.
    package func run() async throws {
        try await application.run()
    }

    /// The Hummingbird application, which tests also use directly.
    var application: Application<Responder> {
        Application(
            responder: Responder(server),
            server: HTTPServerBuilder { [server, bound] responder in ClientChannel(server, bound, responder) },
            configuration: ApplicationConfiguration(address: .hostname(host, port: port), backlog: 1_024),
            onServerRunning: { [onListening, server, logger = server.logger] channel in
                let failures = server.registry.counter(.rejectedTotal, "http", "accept")
                // This fails only if the listener has already closed.
                try? await AcceptPause.add(to: channel, logger, failures, for: .operators).get()
                guard let address = channel.localAddress else { return }
                logger.info("serving HTTP", metadata: .keys([.address: "\(address)"]))
                onListening(address)
            },
            eventLoopGroupProvider: .shared(group),
            logger: server.logger
        )
    }
}

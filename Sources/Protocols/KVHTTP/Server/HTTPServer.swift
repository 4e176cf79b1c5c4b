import Hummingbird
import HummingbirdCore
package import KVAccess
package import KVBase
import KVListening
package import KVRequests
package import KVService
package import KVTelemetry
package import Logging
package import NIOCore
import ServiceLifecycle

/// Serves the HTTP API on one address.
///
/// After a graceful shutdown, `run` returns once the open requests are answered.
package struct HTTPServer: Service {
    /// A callback that receives the encoded response to a forwarded request.
    package typealias RelayCompletion = @Sendable (Result<[UInt8], ServiceError>) -> Void
    /// Sends an encoded request to `answerRelayed` on another node.
    ///
    /// If it fails with `unavailable`, the request had no effect.
    package typealias Relay = @Sendable ([UInt8], NodeID, _ isChange: Bool, @escaping RelayCompletion) -> Void

    private let server: HTTPServerContext
    private let settings: HTTPSettings
    private let group: any EventLoopGroup
    private let host: String
    private let port: Int
    private let logger: Logger
    private let onListening: @Sendable (SocketAddress) -> Void
    private let bound: ConnectionBound

    /// `onListening` receives the bound address; if `port` is 0, the system picks the port.
    package init(
        service: any KeyValueService,
        admin: (any AdminService)? = nil,
        authenticator: Authenticator? = nil,
        users: (any AccessAdministration)? = nil,
        backup: (any BackupService)? = nil,
        scheduling: (any BackupScheduling)? = nil,
        operations: (any OperationsService)? = nil,
        commands: (any CommandRunner)? = nil,
        relay: Relay? = nil,
        settings: HTTPSettings = HTTPSettings(),
        metrics: MetricRegistry,
        on group: any EventLoopGroup,
        host: String,
        port: Int,
        logger: Logger,
        onListening: @escaping @Sendable (SocketAddress) -> Void = { _ in }
    ) {
        var server = HTTPServerContext(
            service,
            admin: admin,
            authenticator: authenticator,
            users: users,
            backup: backup,
            operations: operations,
            settings,
            metrics,
            logger
        )
        server.commands = commands
        server.scheduling = scheduling
        server.relay = relay
        self.server = server
        self.settings = settings
        self.group = group
        self.host = host
        self.port = port
        self.logger = logger
        self.onListening = onListening
        bound = ConnectionBound(limit: settings.connectionsMax)
    }

    /// Changes the connection limit without closing open connections.
    package func limitConnections(to count: Int) { bound.limit(to: count) }

    /// Takes the timeouts and the slow log's threshold from `changed`.
    ///
    /// Open connections keep their idle and write timeouts.
    package func follow(_ changed: HTTPSettings) { settings.live.follow(changed.live) }

    /// Answers an administrator's request that another node has forwarded.
    package func answerRelayed(_ request: [UInt8], from sender: NodeID, completion: @escaping RelayCompletion) {
        Task {
            do {
                completion(
                    .success(try await server.respond(to: RelayedRequest(decoding: request), from: sender).encoded)
                )
            } catch {
                completion(.failure(ServiceError(.internalError, "cannot answer a forwarded request: \(error)")))
            }
        }
    }

    /// Listens and serves until a graceful shutdown or cancellation.
    /// - Throws: the system's error if the address cannot be bound.
    package func run() async throws {
        try await application.run()
    }

    /// The Hummingbird application, which tests also use directly.
    var application: Application<HTTPServerContext> {
        Application(
            responder: server,
            server: HTTPServerBuilder { [server, bound] responder in ClientChannel(server, bound, responder) },
            configuration: ApplicationConfiguration(address: .hostname(host, port: port), backlog: 1_024),
            onServerRunning: { [onListening, logger, server] channel in
                let failures = server.registry.counter(.rejectedTotal, "http", "accept")
                // This fails only if the listener has already closed.
                try? await AcceptPause.add(to: channel, logger, failures, for: .operators).get()
                guard let address = channel.localAddress else { return }
                logger.info("serving HTTP", metadata: .keys([.address: "\(address)"]))
                onListening(address)
            },
            eventLoopGroupProvider: .shared(group),
            logger: logger
        )
    }
}

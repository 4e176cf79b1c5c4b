package import KVAccess
package import KVEtcd
package import KVGRPC
package import KVService
package import KVTelemetry
package import Logging
package import NIOCore

/// Serves one keyspace through etcd's v3 API, over gRPC and JSON on one address.
///
/// A `CallLine` carries protobuf messages for either protocol, and an `EtcdCall` serves them on the connection's event
/// loop, without a task.
package final class EtcdListener: Sendable {
    private let transport: DualListener
    private let settings: EtcdSettings
    private let loop: any EventLoop
    private let makeServer: @Sendable () async -> EtcdServer

    package init(
        keyspace: any EtcdKeyspace,
        service: any KeyValueService,
        authenticator: Authenticator,
        settings: EtcdSettings,
        metrics: MetricRegistry,
        on loops: [any EventLoop],
        logger: Logger
    ) {
        transport = DualListener("etcd", settings.transport, metrics, on: loops, logger)
        (self.settings, loop) = (settings, loops[0])
        makeServer = {
            let member = MemberIdentity(await service.status(), keyspace: settings.access.keyspace)
            return EtcdServer(
                keyspace,
                service,
                authenticator,
                LoginTokens(service.clusterService),
                member,
                settings,
                metrics,
                logger
            )
        }
    }

    /// Listens and serves until `stop` is called or the task is cancelled.
    /// - Throws: the system's error if the address cannot be bound.
    package func run(host: String, port: Int, onListening: (SocketAddress) -> Void = { _ in }) async throws {
        let server = await makeServer()
        let measuring = loop.scheduleRepeatedTask(initialDelay: .zero, delay: .seconds(1)) { _ in
            server.tokens.lifetimes.tick()
            server.settings.reportMissingGrants(server.missingGrants.tick())
            server.keyspace.status { if case .success(let status) = $0 { server.metrics.update(status) } }
        }
        defer { measuring.cancel() }
        try await transport.run(server, host: host, port: port) { address in
            server.logger.info("serving etcd's API", metadata: .keys([.address: "\(address)"]))
            onListening(address)
        }
    }

    /// Takes the limits that can change at run time from `changed`.
    package func follow(_ changed: GRPCSettings) {
        settings.transport.follow(changed)
        transport.limitConnections(to: changed.connectionsMax)
    }

    /// Stops accepting calls, and ends the streams.
    package func stop() { transport.stop() }
}

package import KVAccess
import KVListening
package import KVRedisCommands
package import KVRequests
package import KVService
package import KVSockets
package import KVTelemetry
package import Logging
package import NIOCore
import Synchronization

/// Accepts Redis connections, and gives each one a `RedisSession`.
///
/// A connection stays on one event loop. The limits are in `RESPSettings`. Thread-safe.
package final class RESPServer: Sendable {
    /// Adds TLS to a new connection.
    package typealias Securing = @Sendable (any ByteStream) -> any ByteStream

    private static let cutOffPatience = TimeAmount.milliseconds(100)

    private let shared: RESPShared
    private let unexpectedTLS: UnexpectedTLS.Notice
    /// Nil if clients connect without TLS.
    private let secure: Securing?
    private let listeners = Mutex<[SocketListener]>([])
    private let timeoutTask = Mutex<RepeatedTask?>(nil)

    /// Creates a server that is not listening yet.
    package init(
        service: any KeyValueService,
        authenticator: Authenticator? = nil,
        settings: RESPSettings,
        secure: Securing? = nil,
        metrics: MetricRegistry,
        logger: Logger
    ) {
        shared = RESPShared(service, authenticator, settings, metrics, logger)
        self.secure = secure
        unexpectedTLS = UnexpectedTLS.Notice(logger, "resp.tls")
    }

    /// Creates the runner for scripts that are sent to this node as a group's leader.
    ///
    /// The scripts never run on `eventLoop`.
    package func makeScriptRunner(_ eventLoop: any EventLoop) -> any ProgramRunner {
        shared.makeScriptRunner(eventLoop)
    }

    /// Lets CLIENT commands reach the clients of all nodes; call it for the listener that stands for a single Redis.
    package func shareClients(through cluster: any ClusterService, on eventLoop: any EventLoop) {
        shared.shareClients(through: cluster, on: eventLoop)
    }

    /// Creates a runner for Redis commands that arrive over HTTP.
    ///
    /// Each request counts as a client of this listener.
    package func makeCommandRunner(_ eventLoop: any EventLoop) -> any CommandRunner {
        shared.makeCommandRunner(eventLoop)
    }

    /// Starts listening; may be called for several addresses.
    ///
    /// - Returns: the bound address; if `port` is 0, the system chooses the port.
    /// - Throws: the system's error if the address cannot be bound.
    @discardableResult
    package func start(on group: any EventLoopGroup, host: String, port: Int) async throws -> SocketAddress {
        let listener = try await SocketListener(
            host: host,
            port: port,
            on: group,
            keepAliveDelay: shared.settings.keepAliveDelay,
            policy: AcceptPolicy(shared.logger, shared.acceptFailures),
            keepsOrder: true,
            handler: adopt
        )
        listeners.withLock { $0.append(listener) }
        enforceTimeouts()
        if shared.settings.isRedirecting { followStatus(on: listener.eventLoop) }
        let address = listener.address
        shared.logger.info(
            shared.settings.role == .sentinel ? "serving as a Redis sentinel" : "serving the Redis protocol",
            metadata: .keys([.address: "\(address)"])
        )
        return address
    }

    /// Applies changed timeouts and limits, also to the open connections.
    package func follow(_ changed: RESPSettings) {
        shared.follow(changed)
        enforceTimeouts()
    }

    /// Restarts the periodic check of the clients' timeouts, which ends when the server or its event loop stops.
    private func enforceTimeouts() {
        guard let eventLoop = listeners.withLock({ $0.first?.eventLoop }) else { return }
        timeoutTask.withLock { running in
            running?.cancel()
            let limits = shared.current(ClientTimeouts.init)
            running = limits.interval.map { interval in
                eventLoop.scheduleRepeatedTask(initialDelay: interval, delay: interval) { [shared] task in
                    if shared.isStopping { task.cancel() } else { limits.enforce(on: shared) }
                }
            }
        }
    }

    /// Refreshes the node's status and the cluster map periodically, until the server or the event loop stops.
    package func followStatus(on eventLoop: any EventLoop) {
        let seconds = Atomic(0)
        eventLoop.scheduleRepeatedTask(initialDelay: .zero, delay: .seconds(1)) { [shared] task in
            guard !shared.isStopping else { return task.cancel() }
            if seconds.add(1, ordering: .relaxed).oldValue % shared.refreshSeconds == 0 { shared.refreshClusterMap() }
        }
    }

    /// Stops accepting connections and commands, answers the accepted commands, and waits until all connections are
    /// closed.
    ///
    /// Connections that are still open after `stopDeadline` are closed by force.
    package func stop() async {
        for listener in listeners.withLock({ exchange(&$0, with: []) }) { await listener.stop() }
        await shared.stopScripts()
        let deadline = shared.settings.stopDeadline
        let amount = TimeAmount.nanoseconds(Int64(deadline / .nanoseconds(1)))
        await withCheckedContinuation { continuation in
            let sessions = shared.beginStop { continuation.resume() }
            for session in sessions {
                session.eventLoop.execute { session.drain() }
                session.eventLoop.scheduleTask(in: amount) { session.closeNow() }
            }
        }
    }

    /// Closes the clients' connections, so that they ask a sentinel for another node; the listener stays open.
    package func dismissClients(_ dismissal: ClientDismissal) {
        // If the node is cut off, wait only briefly. Its commands in flight would otherwise hold their clients until
        // they time out.
        let patience = dismissal == .cutOff ? Self.cutOffPatience : TimeAmount(shared.settings.stopDeadline)
        if dismissal != .stillCutOff {
            shared.logger.notice(
                "closing the connections of Redis clients, so that they ask a sentinel for another node",
                metadata: ["reason": dismissal == .drained ? "this node is drained" : "this node reaches no leader"]
            )
        }
        for session in shared.sessions {
            session.eventLoop.execute { [shared] in
                guard session.transport is RESPConnection, session.dismiss() else { return }
                shared.dismissals.add()
                session.eventLoop.scheduleTask(in: patience) { [weak session] in session?.closeNow() }
            }
        }
    }

    /// Serves the Redis protocol on a stream that is not open yet; call it on the stream's event loop.
    package func adopt(_ accepted: any ByteStream) {
        let stream = secure?(accepted) ?? accepted
        let remote = stream.remoteAddress.map(Self.text) ?? "?"
        let local = stream.localAddress.map(Self.text) ?? "?"
        guard let session = shared.admit(on: stream.eventLoop, remoteAddress: remote, localAddress: local) else {
            stream.open(for: nil)
            stream.send(ByteBuffer(string: "-ERR max number of clients reached\r\n"))
            return stream.closeWhenSent()
        }
        let connection = RESPConnection(session, stream, secure == nil ? unexpectedTLS : nil)
        session.open(on: connection)
        stream.open(for: connection)
        session.startLoginTimeout()
    }

    package var connectionCount: Int { shared.clientCount }

    /// Changes the connection limit; existing connections stay open.
    package func limitConnections(to count: Int) { shared.connectionsMaxChange(count) }

    /// Whether `stop` was called.
    var isStopping: Bool { shared.isStopping }

    private static func text(_ address: SocketAddress) -> String {
        guard let host = address.ipAddress, let port = address.port else { return "\(address)" }
        return host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
    }
}

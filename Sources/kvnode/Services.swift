import KVConfiguration
import KVGRPC
import KVHTTP
import KVNode
import KVNodeCore
import KVPeer
import KVRESP
import KVRedisCommands
import KVRequests
import KVService
import KVTelemetry
import Logging
import NIOCore
import ServiceLifecycle

// The services that the process starts and stops: the node with its peer transport, and the client listeners.

/// The node and its transport.
struct ConsensusService: Service {
    private let configuration: NodeConfiguration
    private let node: Node
    private let metrics: NodeMetrics
    private let watch: HostWatch
    private let home: any EventLoop
    private let transport: NIOPeerTransport

    init(
        _ configuration: NodeConfiguration,
        _ settings: NodeSettings,
        _ node: Node,
        _ metrics: NodeMetrics,
        _ watch: HostWatch,
        security: Security,
        home: any EventLoop,
        log: Logger
    ) {
        self.configuration = configuration
        self.node = node
        self.metrics = metrics
        self.watch = watch
        self.home = home
        transport = NIOPeerTransport(
            node: configuration.node.id,
            peers: settings.peerAddresses,
            loop: home,
            settings: configuration.peerSettings(security.contexts),
            logger: log
        )
    }

    /// Listens for peers and starts the node.
    /// - Throws: `StartError` if the address cannot be bound.
    ///
    /// In that case, the node is closed first.
    func start() async throws {
        let address = configuration.peer.listen
        do {
            // Starts the node in the same turn of the home loop, so that no peer message can arrive first.
            _ = try await transport.start(listen: PeerAddress(host: address.host, port: address.port), receiver: node)
                .map { [node, transport] port in
                    node.start(transport)
                    return port
                }.get()
        } catch {
            await stop()
            throw StartError("peer", address, error)
        }
        // Collect the metrics periodically, so that a scrape never has to wait for them. This runs on the home
        // scheduler, which owns both the node and the transport.
        home.scheduleRepeatedTask(initialDelay: .zero, delay: .seconds(1)) { [node, metrics, transport] _ in
            guard node.takeIsMeasurementDue() else { return }
            node.measure { metrics.update($0, transport.statistics) }
        }
        home.scheduleRepeatedTask(initialDelay: .zero, delay: HostWatch.interval) { [watch] _ in watch.look() }
    }

    func run() async throws {
        try? await gracefulShutdown()
        await stop()
    }

    func limitSnapshots(toBytesPerSecond rate: Int) { transport.limitBulk(toBytesPerSecond: rate) }

    /// Answers pending requests, closes the data directory, and then closes the connections.
    func stop() async {
        await withCheckedContinuation { continuation in
            node.stop { continuation.resume() }
        }
        // The future only signals completion, so there is no error to handle.
        try? await transport.stop().get()
    }
}

struct RESPService: Service {
    /// The listener's section in the configuration.
    let name: String
    let address: HostPort
    let server: RESPServer

    /// - Throws: `StartError` if the address cannot be bound.
    func start(on group: any EventLoopGroup) async throws {
        do {
            try await server.start(on: group, host: address.host, port: address.port)
        } catch {
            throw StartError(name, address, error)
        }
    }

    func run() async throws {
        try? await gracefulShutdown()
        await server.stop()
    }
}

struct HTTPService: Service {
    /// `http`, or `metrics` for the metrics-only listener.
    let name: String
    let address: HostPort
    let server: HTTPServer

    func run() async throws {
        do {
            try await server.run()
        } catch is CancellationError {
            return
        } catch {
            throw StartError(name, address, error)
        }
    }
}

struct GRPCService: Service {
    let listener: GRPCListener
    private let address: HostPort
    private let stopDeadline: Duration

    init(
        _ configuration: NodeConfiguration,
        _ node: Node,
        _ security: Security,
        _ buffers: ByteBudget,
        _ metrics: MetricRegistry,
        on loops: [any EventLoop],
        _ log: Logger
    ) {
        address = configuration.grpc.listen
        var settings = configuration.grpcSettings(security, buffers)
        settings.replies = node.replyBudget
        stopDeadline = settings.stopDeadline
        listener = GRPCListener(
            service: node,
            authenticator: security.authenticator,
            settings: settings,
            metrics: metrics,
            on: loops,
            host: address.host,
            port: address.port,
            logger: log
        )
    }

    func run() async throws {
        try await runListener("grpc", address, stopDeadline: stopDeadline, run: listener.run, stop: listener.stop)
    }
}

/// Runs a listener until the process shuts down, and then gives its calls time to finish.
func runListener(
    _ name: String,
    _ address: HostPort,
    stopDeadline: Duration,
    run: @escaping @Sendable () async throws -> Void,
    stop: @escaping @Sendable () -> Void
) async throws {
    do {
        try await withThrowingTaskGroup(of: Bool.self) { group in
            group.addTask {
                try await run()
                return true
            }
            group.addTask {
                try await gracefulShutdown()
                stop()
                // Without a deadline, a client's open stream would keep the process alive.
                try await Task.sleep(for: stopDeadline)
                return false
            }
            defer { group.cancelAll() }
            // Waits until all calls have ended or the deadline has passed.
            _ = try await group.next()
        }
    } catch is CancellationError {
        return
    } catch {
        throw StartError(name, address, error)
    }
}

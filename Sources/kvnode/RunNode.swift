import Glibc
import KVAdminHTTP
import KVBase
import KVConfiguration
import KVEnvironment
import KVEtcdServer
import KVGRPC
import KVHTTP
import KVListening
import KVNode
import KVPeer
import KVPosix
import KVRESP
import KVRedisCommands
import KVRequests
import KVSockets
import KVTelemetry
import Logging
import NIOCore
import NIOPosix
import ServiceLifecycle
import Synchronization
import UnixSignals

/// Starts a node's parts, runs them until a signal arrives, and stops them in reverse order.
/// - Throws: an error with a message for the operator.
func runNode(_ loaded: LoadedConfiguration, join: [String] = []) async throws {
    let configuration = loaded.configuration
    // During startup, signals exit immediately. Without a handler, PID 1 in a container would ignore them.
    for number in [SIGTERM, SIGINT] { signal(number) { _exit(128 + $0) } }
    HostProcess.prepare()
    HostProcess.restoreName()
    if configuration.memoryLimitBytes != nil {
        MemoryKeeper.fitAllocator(returning: configuration.memoryPlan.returnedBlockBytes(uncachedBytes: 0))
    }
    // These settings also apply to the loggers of libraries.
    let format = configuration.logging.format
    LogLevelControl.shared.level = configuration.loggerLevel
    LoggingSystem.bootstrap { StandardErrorLogHandler(label: $0, format: format) }
    var log = Logger(label: "kvnode")
    log[metadataKey: "node"] = "\(configuration.node.id)"

    let clock = PosixClock()
    let group = MultiThreadedEventLoopGroup(
        numberOfThreads: configuration.loopCount,
        metricsDelegate: TurnBudget.Observer()
    )
    let ringCount = try await prepareSockets(on: group, usesIOURing: configuration.threads.usesIOURing, log)
    let machine = Machine(configuration, home: group.next(), clock: clock)
    var settings = configuration.nodeSettings
    settings.process = UInt64.random(in: 1...(.max))
    let contexts = try Security.contexts(configuration, log)
    await awaitDirectory(settings.dataDirectory, machine.environment.fileSystem)
    settings.join = try await Joining(configuration, settings, machine.environment, contexts, group, log)
        .plan(asking: join)
    let node = try Node.open(settings, environment: machine.environment, log: log)
    let metrics = MetricRegistry(countsRequests: configuration.metrics.countsRequests)
    metrics.gauge(.ioUringLoops).set(Double(ringCount))
    let watch = HostWatch(configuration, node, workers: machine.environment.background, log: log)
    let memory = MemoryKeeper(configuration.memoryPlan, node, workers: machine.environment.errands)
    machine.home.scheduleRepeatedTask(initialDelay: .zero, delay: MemoryKeeper.interval) { _ in memory.look() }
    let nodeMetrics = NodeMetrics(metrics, watch, memory, contexts, startMilliseconds: clock.wallMilliseconds)

    TurnWatch.start(on: machine.home, metrics, log)
    let security = try Security(configuration, contexts, node, clock, log)
    let consensus = ConsensusService(
        configuration,
        settings,
        node,
        nodeMetrics,
        watch,
        security: security,
        home: machine.home,
        log: log
    )
    node.reportProcess(metrics, clock)
    let operations = Operations(loaded, node, log)
    operations.follow(\.alarms) { watch.follow($0) }
    operations.follow(\.storage) { [log] in machine.follow($0, log) }
    operations.follow(\.peerLinks.bulkBytesPerSecond) { consensus.limitSnapshots(toBytesPerSecond: $0) }
    machine.scheduler.noteStart()
    try await consensus.start()
    let backups = ScheduledBackups(node, dataDirectory: settings.dataDirectory, metrics, log)
    node.recordTimeline(as: configuration.node.id, contexts, backups.archive, log)
    security.start()
    let resp = makeRESPServices(configuration, node, machine.home, security, memory.buffers, metrics, log)
    operations.follow(\.limits.connections) { for service in resp { service.server.limitConnections(to: $0) } }
    operations.follow(\.self) { changed in
        let settings = changed.respSettings(memory.buffers) { node.steadyClock.wallMilliseconds }
        for service in resp { service.server.follow(settings) }
    }
    do {
        for service in resp { try await service.start(on: ClientLoops(of: group, home: machine.home)) }
    } catch {
        await consensus.stop()
        throw error
    }
    let relay = node.adminRelay
    let administration = AdminPlugin(
        service: node,
        handlers: node.control.adminHandlers + node.backupHandlers + backups.archive.scheduleHandlers
            + operations.handlers,
        authenticator: security.authenticator,
        users: node,
        relay: { relay.send($0, to: $1, isChange: $2, completion: $3) },
        servesConsole: configuration.httpLimits.servesConsole,
        logger: log
    )
    let server = HTTPServer(
        service: node,
        authenticator: security.authenticator,
        commands: resp[0].server.makeCommandRunner(machine.home),
        plugin: administration,
        settings: configuration.httpSettings(security, memory.buffers, replies: node.replyBudget),
        metrics: metrics,
        on: group,
        host: configuration.http.listen.host,
        port: configuration.http.listen.port,
        logger: log
    )
    operations.follow(\.limits.connections) { server.limitConnections(to: $0) }
    var http = [HTTPService(name: "http", address: configuration.http.listen, server: server)]
    if let address = configuration.metrics.listen {
        let server = makeMetricsServer(configuration, address, node, security, metrics, group, log)
        http.append(HTTPService(name: "metrics", address: address, server: server))
    }
    let grpc = GRPCService(configuration, node, security, memory.buffers, metrics, on: Array(group.makeIterator()), log)
    operations.follow(\.limits.connections) { grpc.listener.limitConnections(to: $0) }
    operations.follow(\.self) { [http] changed in
        for service in http { service.server.follow(changed.httpSettings(security, nil)) }
        grpc.listener.follow(changed.grpcSettings(security, memory.buffers))
    }
    let etcd = EtcdListenerService(configuration, node, security, memory.buffers, metrics, on: group, log)
    if let etcd { operations.follow(\.self) { etcd.listener.follow($0.grpcSettings(security, memory.buffers)) } }
    let listeners: [any Service] = resp + http + [grpc]
    log.info("started", metadata: ["version": "\(ProductVersion.text)", "data": "\(configuration.node.dataDirectory)"])

    // Services stop in reverse order: the client listeners first, then the node.
    var services = ServiceGroupConfiguration(
        services: ([security, consensus, backups] + listeners + (etcd.map { [$0] } ?? [])).map {
            .init(service: $0, failureTerminationBehavior: .gracefullyShutdownGroup)
        },
        logger: log
    )
    services.maximumGracefulShutdownDuration = .seconds(20)
    let running = ServiceGroup(configuration: services)
    let stopper = GracefulStop(node, running, log)
    node.onStopRequested = { stopper.begin("an administrator") }
    node.control.recoveryParticipant.onRestartDue { stopper.begin("the recovery of the cluster", restarts: true) }
    relay.serve { administration.answerRelayed($0, from: $1, on: server, completion: $2) }
    let signals = [Task { await stopAtSignal(stopper) }, Task { [log] in await renewAtSignal(security, log) }]
    defer { for waiting in signals { waiting.cancel() } }
    do { try await running.run() } catch  where stopper.restarts {
        // The recovered state is durable, and no supervisor may be there to start the node again.
        log.warning("the node did not stop cleanly, and restarts anyway", metadata: ["error": "\(error)"])
    }
    log.info("stopped")
    if stopper.restarts { try HostProcess.runAgain() }
}

/// Returns how many event loops use io_uring.
private func prepareSockets(on group: any EventLoopGroup, usesIOURing: Bool, _ log: Logger) async throws -> Int {
    let ringCount = try await SocketLoops.prepare(group, usesIOURing: usesIOURing)
    if ringCount > 0 {
        log.info("sockets use io_uring", metadata: ["loops": "\(ringCount)"])
    } else {
        let reason = usesIOURing ? "the kernel lacks or forbids it" : "threads.io_uring is false"
        log.info("sockets do not use io_uring", metadata: ["reason": "\(reason)"])
    }
    return ringCount
}

/// A listener with metrics and health only.
private func makeMetricsServer(
    _ configuration: NodeConfiguration,
    _ address: HostPort,
    _ node: Node,
    _ security: Security,
    _ metrics: MetricRegistry,
    _ group: any EventLoopGroup,
    _ log: Logger
) -> HTTPServer {
    var settings = configuration.httpSettings(security, nil)
    settings.servesMetricsOnly = true
    return HTTPServer(
        service: node,
        authenticator: security.authenticator,
        settings: settings,
        metrics: metrics,
        on: group,
        host: address.host,
        port: address.port,
        logger: log
    )
}

/// The listener for Redis clients and, if configured, those for clients of Redis Cluster and of Redis Sentinel.
private func makeRESPServices(
    _ configuration: NodeConfiguration,
    _ node: Node,
    _ loop: any EventLoop,
    _ security: Security,
    _ buffers: ByteBudget,
    _ metrics: MetricRegistry,
    _ log: Logger
) -> [RESPService] {
    let clock = node.steadyClock
    var settings = configuration.respSettings(buffers) { clock.wallMilliseconds }
    settings.replies = node.replyBudget
    settings.changeUsers = { [changes = node.ruleChanges] in changes.submit($0, completion: $1) }
    var secure: RESPServer.Securing?
    if configuration.tls.isOnRESP, let contexts = security.contexts { secure = { contexts.secureClient($0) } }
    let makeServer = { settings in
        RESPServer(
            service: node,
            authenticator: security.authenticator,
            settings: settings,
            secure: secure,
            metrics: metrics,
            logger: log
        )
    }
    let plain = makeServer(settings)
    node.setProgramRunner(plain.makeScriptRunner(loop))
    // Scripts answer INFO from the latest status, even if this node has no Redis listener.
    plain.followStatus(on: loop)
    if let cluster = node.clusterService { plain.shareClients(through: cluster, on: loop) }
    var services = [RESPService(name: "resp", address: configuration.resp.listen, server: plain)]
    if let listener = configuration.respCluster.listener {
        settings.role = .cluster
        services.append(RESPService(name: "resp_cluster", address: listener.listen, server: makeServer(settings)))
    }
    if let listener = configuration.respSentinel.listener {
        // Build fresh settings: a copy would share state with the other listeners, so CLIENT PAUSE and busy scripts
        // would also block the sentinel.
        var own = configuration.respSettings(buffers) { clock.wallMilliseconds }
        (own.replies, own.clientIDs) = (node.replyBudget, settings.clientIDs)
        own.serve(as: SentinelListener.start(configuration.sentinelMasterName, node, dataServer: plain, metrics))
        services.append(RESPService(name: "resp_sentinel", address: listener.listen, server: makeServer(own)))
    }
    return services
}

/// The first signal stops the node gracefully, the second ends the process.
private func stopAtSignal(_ stopper: GracefulStop) async {
    for await signal in await UnixSignalsSequence(trapping: .sigterm, .sigint) where !stopper.begin("signal \(signal)")
    {
        _exit(128 + signal.rawValue)
    }
}

/// Reloads the certificates on SIGHUP; settings are changed with `kvctl config set` instead.
private func renewAtSignal(_ security: Security, _ log: Logger) async {
    for await _ in await UnixSignalsSequence(trapping: .sighup) {
        log.notice("SIGHUP: reloading certificates; to change settings, use 'kvctl config set'")
        security.renewNow()
    }
}

/// Stops the process without disturbing clients: transfers leadership, closes the listeners, then closes the node.
final class GracefulStop: Sendable {
    private let node: Node
    private let services: ServiceGroup
    private let log: Logger
    private let hasBegun = Atomic(false)
    private let isRestart = Atomic(false)

    init(_ node: Node, _ services: ServiceGroup, _ log: Logger) {
        self.node = node
        self.services = services
        self.log = log
    }

    /// Whether the program must run again once the node has stopped.
    var restarts: Bool { isRestart.load(ordering: .relaxed) }

    /// Starts the shutdown; returns false if it has already started.
    @discardableResult
    func begin(_ reason: String, restarts: Bool = false) -> Bool {
        guard !hasBegun.exchange(true, ordering: .relaxed) else { return false }
        isRestart.store(restarts, ordering: .relaxed)
        log.info("stopping", metadata: ["by": "\(reason)"])
        node.handOver { [self] in
            Task { await services.triggerGracefulShutdown() }
        }
        return true
    }
}

/// Waits up to two seconds for the data directory's lock, which a just-killed process may still hold.
///
/// If the lock stays taken, opening the node reports its holder.
private func awaitDirectory(_ directory: String, _ fileSystem: any FileSystem) async {
    for _ in 0..<20 {
        do throws(FileError) {
            try fileSystem.lock(directory + "/LOCK").release()
            return
        } catch {
            guard error.reason == .locked else { return }
        }
        // If the task is cancelled, only the wait ends. The node is still opened, and then shuts down.
        do { try await Task.sleep(for: .milliseconds(100)) } catch { return }
    }
}

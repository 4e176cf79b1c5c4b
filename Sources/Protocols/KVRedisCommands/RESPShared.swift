package import KVAccess
import KVAdminModel
import KVBase
package import KVRequests
package import KVService
package import KVTelemetry
package import Logging
package import NIOCore
import Synchronization

/// A client as CLIENT LIST shows it.
final class ClientInfo: Sendable {
    struct Names: Sendable {
        var name = ""
        var user = "default"
        var libraryName = ""
        var libraryVersion = ""
        var isRESP3 = false
        var isReadOnly = false
        var isBlocked = false
        var listening = ListeningSummary()
        var isMonitor = false
        var database = 0
    }

    let id: UInt64
    let remoteAddress: String
    let localAddress: String
    /// When it connected, in milliseconds since 1970.
    let connectedAt: UInt64
    let names = Mutex(Names())
    let usage: ClientUsage

    init(id: UInt64, remoteAddress: String, localAddress: String, connectedAt: UInt64, commandCount: Int) {
        self.id = id
        self.remoteAddress = remoteAddress
        self.localAddress = localAddress
        self.connectedAt = connectedAt
        usage = ClientUsage(commandCount: commandCount)
    }
}

/// What all connections of a listener share.
package final class RESPShared: Sendable {
    struct Member: Sendable {
        var info: ClientInfo
        var session: RedisSession?
    }

    private struct State {
        var members: [UInt64: Member] = [:]
        var lastID: UInt64 = 0
        var loops: [ObjectIdentifier: LoopContext] = [:]
        var isStopping = false
        var whenEmpty: [@Sendable () -> Void] = []
        /// Where Cluster clients reach each node, as last heard.
        var addresses: [NodeID: ClientAddress] = [:]
        /// The cluster as it was when somebody last looked: on a listener for Cluster clients a second ago at most.
        var map: ClusterMap?
    }

    let service: any KeyValueService
    /// Who finds out whether clients are who they say; nil where nobody is asked.
    let authenticator: Authenticator?
    package let settings: RESPSettings
    let limits: RequestLimits
    package let logger: Logger
    let table: CommandTable
    let slowLog: SlowLog
    /// How many clients may be connected at once: CONFIG SET maxclients changes it.
    let connectionsMax: Atomic<Int>
    let startedAt: UInt64
    /// By the command's index in the table; the last is for what is no command.
    let operations: [OperationMetrics]
    /// Whether operations are counted.
    let isCounting: Bool
    package let receivedBytes: Counter
    let sentBytes: Counter
    let protocolErrors: Counter
    /// Clients that spoke HTTP.
    let foreignProtocols: Counter
    /// Connections that the system had nothing for.
    package let acceptFailures: Counter
    package let outputOverflows: Counter
    let inputOverflows: Counter
    /// Bytes of commands that did not run yet.
    let heldBytes: ByteBudget
    /// Bytes of replies that wait for clients who do not read.
    package let unreadBytes: ByteBudget
    /// The room for the unanswered commands of all clients; nil without a memory limit.
    let pipelineBytes: ByteBudget?
    /// Clients that were let go since they took too long, by why.
    package let timeouts: [String: Counter]
    /// By the error's code.
    private let rejects: [ServiceError.Code: Counter]
    private let connectionGauge: Gauge
    private let connectionTotal: Counter
    private let connectionRejects: Counter
    let blocked: BlockedClients
    /// For INFO.
    let keyCount = KeyCount()
    let errors = ErrorCounts()
    let totalsAtReset = Mutex<[CommandTotal]>([])
    let expiredKeysAtReset = Atomic<UInt64>(0)
    let messages: MessageCenter
    let rates: TrafficRates
    let oversight: Oversight
    let scripts = ScriptCache()
    let scriptGate = ScriptGate()
    let scriptSenders = AnswerRoom.Senders()
    let loadedScripts = Mutex(LoadedScripts())
    /// Orders the changes to the stored scripts.
    let scriptStoreGate = ScriptGate()
    /// Scripts that were ended at a limit.
    let scriptOverruns: Counter
    let dataLimitRefusals: Counter
    let functions = Mutex(KnownCatalog())
    let packing = PackingLimits()
    private let state = Mutex(State())

    package init(
        _ service: any KeyValueService,
        _ authenticator: Authenticator?,
        _ settings: RESPSettings,
        _ registry: MetricRegistry,
        _ logger: Logger
    ) {
        self.service = service
        self.authenticator = authenticator
        self.settings = settings
        heldBytes = ByteBudget(bytesMax: settings.inputBytesTotalMax, partOf: settings.buffers)
        // `QueuedOutput` charges the reply budget, so that unread replies do not take the room of requests.
        unreadBytes = ByteBudget(
            bytesMax: min(settings.outputBytesTotalMax, settings.replies?.unread.bytesMax ?? .max),
            partOf: settings.replies == nil ? settings.buffers : nil
        )
        pipelineBytes = settings.replies.map { ByteBudget(bytesMax: $0.bytesMax) }
        self.logger = logger
        limits = service.requestLimits
        table = commandTable
        messages = MessageCenter(service.messageHub ?? MessageHub(), settings, registry)
        startedAt = settings.now()
        rates = TrafficRates(startedAt: startedAt)
        oversight = settings.oversight
        slowLog = SlowLog(lengthMax: settings.slowLogLengthDefault, microseconds: settings.slowLogMicrosecondsDefault)
        connectionsMax = Atomic(settings.connectionsMax)
        operations = (table.commands.map(\.name) + ["other"]).map {
            OperationMetrics(registry, transport: "resp", operation: $0)
        }
        isCounting = registry.countsRequests
        receivedBytes = registry.counter(.receivedBytesTotal, "resp")
        sentBytes = registry.counter(.sentBytesTotal, "resp")
        protocolErrors = registry.counter(.rejectedTotal, "resp", "protocol_error")
        foreignProtocols = registry.counter(.rejectedTotal, "resp", "cross_protocol")
        scriptOverruns = registry.counter(.rejectedTotal, "resp", "script_limit")
        dataLimitRefusals = registry.counter(.rejectedTotal, "resp", "maxmemory")
        acceptFailures = registry.counter(.rejectedTotal, "resp", "accept")
        outputOverflows = registry.counter(.rejectedTotal, "resp", "output_bound")
        inputOverflows = registry.counter(.rejectedTotal, "resp", "input_bound")
        timeouts = Dictionary(
            uniqueKeysWithValues: ["idle", "slow_command", "slow_reader"].map {
                ($0, registry.counter(.rejectedTotal, "resp", $0))
            }
        )
        rejects = Dictionary(
            uniqueKeysWithValues: ServiceError.Code.all.map {
                ($0, registry.counter(.rejectedTotal, "resp", $0.rawValue))
            }
        )
        connectionGauge = registry.gauge(.connections, "resp")
        blocked = BlockedClients(registry)
        connectionTotal = registry.counter(.connectionsTotal, "resp")
        connectionRejects = registry.counter(.rejectedTotal, "resp", "too_many_connections")
        superviseListeners()
    }

    /// Counts a request that the service did not serve.
    func reject(_ error: ServiceError?) {
        if let error { rejects[error.code]?.add() }
    }

    /// Makes the session of a new client; returns nil if there are too many clients or the listener is stopping.
    package func admit(on eventLoop: any EventLoop, remoteAddress: String, localAddress: String) -> RedisSession? {
        register(remoteAddress: remoteAddress, localAddress: localAddress).map {
            RedisSession(self, loop(of: eventLoop), $0)
        }
    }

    /// A runner for the scripts that any node sends to this node's leaders; it never uses the event loop's thread.
    package func makeScriptRunner(_ eventLoop: any EventLoop) -> any ProgramRunner { ScriptRunner(self, eventLoop) }

    /// A runner for commands that arrive over another protocol; they count as clients of this listener.
    package func makeCommandRunner(_ eventLoop: any EventLoop) -> any CommandRunner {
        InProcessCommands(shared: self, eventLoop: eventLoop)
    }

    /// Cancels the script on the thread for long scripts, and waits until it has ended.
    package func stopScripts() async { await oversight.busy.stop() }

    package func refreshClusterMap() { service.status { [self] in note($0) } }

    private func loop(of eventLoop: any EventLoop) -> LoopContext {
        state.withLock { state in
            if let known = state.loops[ObjectIdentifier(eventLoop)] { return known }
            let made = LoopContext(eventLoop, self)
            state.loops[ObjectIdentifier(eventLoop)] = made
            return made
        }
    }

    private func register(remoteAddress: String, localAddress: String) -> ClientInfo? {
        let info = state.withLock { state -> ClientInfo? in
            guard !state.isStopping, state.members.count < connectionsMax.load(ordering: .relaxed) else { return nil }
            state.lastID += 1
            let info = ClientInfo(
                id: state.lastID,
                remoteAddress: remoteAddress,
                localAddress: localAddress,
                connectedAt: settings.now(),
                commandCount: table.commands.count
            )
            state.members[info.id] = Member(info: info)
            return info
        }
        if info == nil {
            connectionRejects.add()
        } else {
            connectionTotal.add()
            connectionGauge.add(1)
        }
        return info
    }

    /// The client's connection, so that `stop` finds it.
    func attach(_ session: RedisSession) {
        let isStopping = state.withLock { state in
            state.members[session.info.id]?.session = session
            return state.isStopping
        }
        if isStopping { session.loop.eventLoop.execute { session.drain() } }
    }

    /// Forgets a client that is gone.
    func remove(_ info: ClientInfo) {
        let actions = state.withLock { state -> [@Sendable () -> Void]? in
            guard state.members.removeValue(forKey: info.id) != nil else { return nil }
            guard state.members.isEmpty else { return [] }
            defer { state.whenEmpty = [] }
            return state.whenEmpty
        }
        guard let actions else { return }
        connectionGauge.add(-1)
        for action in actions { action() }
    }

    /// All clients by id.
    var clients: [ClientInfo] {
        state.withLock { $0.members.values.map(\.info).ordered { $0.id < $1.id } }
    }

    /// Changes how many clients may be connected at once.
    package var connectionsMaxChange: @Sendable (Int) -> Void {
        { [self] count in connectionsMax.store(count, ordering: .relaxed) }
    }

    /// All connections by id.
    package var sessions: [RedisSession] {
        state.withLock { $0.members.values.compactMap(\.session).ordered { $0.info.id < $1.info.id } }
    }

    func session(_ id: UInt64) -> RedisSession? { state.withLock { $0.members[id]?.session } }

    /// Remembers who leads, and where nodes are reached.
    @discardableResult
    func note(_ status: NodeStatus) -> ClusterMap {
        let map = ClusterMap(status)
        state.withLock { state in
            for node in map.nodes { state.addresses[node.id] = node.address }
            state.map = map
        }
        return map
    }

    /// Where Cluster clients reach a node.
    func address(of node: NodeID) -> ClientAddress? { state.withLock { $0.addresses[node] } }

    /// The cluster as Cluster clients see it, about now; nil on the other listener, where every node takes everything, and at the start.
    var clusterMap: ClusterMap? { settings.isRedirecting ? state.withLock { $0.map } : nil }

    /// Finds the current map; the cluster listener waits up to 200 ms if some slots have no leader.
    ///
    /// A handover leaves such a gap for a few milliseconds, and clients reject a map that does not cover all slots.
    func findMap(on loop: any EventLoop, retries: Int = 20, _ answer: @escaping @Sendable (ClusterMap) -> Void) {
        service.status { [self] status in
            let map = note(status)
            let hasGap = !status.locations.isEmpty && map.ledSlotCount < Slot.count
            guard hasGap, settings.isRedirecting, retries > 0 else { return answer(map) }
            loop.scheduleTask(in: .milliseconds(10)) { [self] in findMap(on: loop, retries: retries - 1, answer) }
        }
    }

    /// Finds the slots that KEYS, SCAN and their like answer for: nil for all.
    ///
    /// Clients of Redis Cluster ask every master and add the answers up, so each answers for the slots that it leads.
    func findScope(_ answer: @escaping @Sendable (SlotSet?) -> Void) {
        guard settings.isRedirecting else { return answer(nil) }
        service.status { [self] status in answer(note(status).ownSlots) }
    }

    package var clientCount: Int { state.withLock { $0.members.count } }

    /// Whether there is a user of this name; who has not said who it is counts as `default`.
    func isUser(_ name: String) -> Bool { name == "default" || authenticator?.control.user(name) != nil }

    /// How many clients were turned away.
    var rejectedTotal: UInt64 { connectionRejects.value }

    /// How many values were asked for with this outcome.
    func reads(_ outcome: OperationOutcome) -> UInt64 {
        zip(table.commands, operations).reduce(0) { sum, row in
            ["get", "getdel", "getex"].contains(row.0.name) ? sum + row.1.total(outcome) : sum
        }
    }

    /// How many clients there were since the start.
    var clientTotal: UInt64 { connectionTotal.value }

    /// Admits nobody from now on.
    /// - Returns: the connections that are open.
    package func beginStop(whenEmpty: @escaping @Sendable () -> Void) -> [RedisSession] {
        let (sessions, isEmpty) = state.withLock { state in
            state.isStopping = true
            if !state.members.isEmpty { state.whenEmpty.append(whenEmpty) }
            return (state.members.values.compactMap(\.session), state.members.isEmpty)
        }
        if isEmpty { whenEmpty() }
        return sessions
    }

    /// Whether `beginStop` was called.
    package var isStopping: Bool { state.withLock { $0.isStopping } }
}

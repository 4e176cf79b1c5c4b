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
        /// Hides the client from CLIENT commands until its connection has closed.
        var isKilled = false
        var listening = ListeningSummary()
        var isMonitor = false
        var database = 0
    }

    let id: UInt64
    let remoteAddress: String
    let localAddress: String
    /// When the client connected, in milliseconds since 1970.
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

/// The state that all sessions of one listener share.
package final class RESPShared: Sendable {
    struct Member: Sendable {
        var info: ClientInfo
        var session: RedisSession?
    }

    private struct State {
        var members: [UInt64: Member] = [:]
        var loops: [ObjectIdentifier: LoopContext] = [:]
        var isStopping = false
        var whenEmpty: [@Sendable () -> Void] = []
        /// The last known address of each node for Redis Cluster clients.
        var addresses: [NodeID: ClientAddress] = [:]
        /// The latest status, and the map that follows from it.
        var status: NodeStatus?
        var map: ClusterMap?
        var scanScope = ScanScope()
    }

    /// The target of weak references, which would slow down the listener's own reference counting.
    private final class Registry: Sendable {
        let state = Mutex(State())

        var sessions: [RedisSession] {
            state.withLock { $0.members.values.compactMap(\.session).ordered { $0.info.id < $1.info.id } }
        }
    }

    let service: any KeyValueService
    /// Checks passwords; nil if the server has no access control.
    let authenticator: Authenticator?
    /// The settings at startup; `current` has the present values of those that can change.
    package let settings: RESPSettings
    private let changedSettings: Mutex<RESPSettings>
    /// The two live settings that every command reads; they are atomic so that reading them needs no lock.
    let slowNanoseconds: Atomic<UInt64>
    let requestsInFlightMax: Atomic<Int>
    let limits: RequestLimits
    package let logger: Logger
    let table: CommandTable
    let slowLog: SlowLog
    /// The connection limit, which CONFIG SET maxclients changes.
    let connectionsMax: Atomic<Int>
    let startedAt: UInt64
    /// The metrics of each command, in the order of the command table; an extra entry counts unknown commands.
    let operations: [OperationMetrics]
    /// Whether operations are counted.
    let isCounting: Bool
    package let receivedBytes: Counter
    let sentBytes: Counter
    let protocolErrors: Counter
    /// The number of clients that sent an HTTP request to the Redis port.
    let foreignProtocols: Counter
    /// Connections that could not be accepted for lack of system resources.
    package let acceptFailures: Counter
    package let outputOverflows: Counter
    let inputOverflows: Counter
    /// Connections that were closed in the middle of a long reply.
    let brokenReplies: Counter
    let stoppedWrites: (behindRead: Counter, behindWrite: Counter)
    let departureWaits: Counter
    let sequences: (complete: Counter, stopped: Counter, failed: Counter, commands: Counter)
    /// Connections that were closed so that their clients ask a sentinel for another node.
    package let dismissals: Counter
    /// The budget for buffered commands that have not run yet.
    let heldBytes: ByteBudget
    /// The memory budget for replies that are queued because clients are not reading them.
    package let unreadBytes: ByteBudget
    /// The memory budget for all clients' unanswered commands; nil without a memory limit.
    let pipelineBytes: ByteBudget?
    /// The number of clients that were disconnected by each kind of timeout.
    package let timeouts: [String: Counter]
    /// Failed requests, by error code.
    private let rejects: [ServiceError.Code: Counter]
    private let connectionGauge: Gauge
    private let connectionTotal: Counter
    private let connectionRejects: Counter
    let blocked: BlockedClients
    let keyCount = KeyCount()
    let errors = ErrorCounts()
    let totalsAtReset = Mutex<[CommandTotal]>([])
    let expiredKeysAtReset = Atomic<UInt64>(0)
    let evictedKeysAtReset = Atomic<UInt64>(0)
    let messages: MessageCenter
    let rates: TrafficRates
    let oversight: Oversight
    let scripts = ScriptCache()
    let dumpTurns = DumpTurns()
    let slicedKeyTurns: Turns
    let spanningScripts = SpanningScripts()
    let scriptSenders = AnswerRoom.Senders()
    let loadedScripts = Mutex(LoadedScripts())
    /// Serializes changes to the stored scripts.
    let scriptStoreTurns = Turns(weightMax: 1)
    /// Counts scripts that were aborted for exceeding a limit.
    let scriptOverruns: Counter
    let dataLimitRefusals: Counter
    let functions = Mutex(KnownCatalog())
    let packing = PackingLimits()
    /// The way to the same listener of the other nodes; nil if CLIENT commands concern only this node.
    let sharedClients = Mutex<(any ClusterService)?>(nil)
    private let registry = Registry()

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
        changedSettings = Mutex(settings)
        slowNanoseconds = Atomic(settings.slowNanoseconds)
        requestsInFlightMax = Atomic(settings.requestsInFlightMax)
        heldBytes = ByteBudget(bytesMax: settings.inputBytesTotalMax, partOf: settings.buffers)
        // If there is a reply budget, the connections count unread replies against that budget. This keeps the buffer
        // budget free for incoming requests.
        unreadBytes = ByteBudget(
            bytesMax: max(
                settings.wholeReplyBytesMax,
                min(settings.outputBytesTotalMax, settings.replies?.unread.bytesMax ?? .max)
            ),
            partOf: settings.replies == nil ? settings.buffers : nil
        )
        pipelineBytes = settings.replies.map { ByteBudget(bytesMax: $0.bytesMax) }
        slicedKeyTurns = Turns(weightMax: settings.slicedKeysMax)
        self.logger = logger
        limits = service.requestLimits
        table = settings.sentinel.map { CommandTable(for: $0) } ?? commandTable
        messages = MessageCenter(settings.sentinel?.hub ?? service.messageHub ?? MessageHub(), settings, registry)
        startedAt = settings.now()
        rates = TrafficRates(startedAt: startedAt)
        oversight = settings.oversight
        slowLog = SlowLog(lengthMax: settings.slowLogLengthDefault, microseconds: settings.slowLogMicrosecondsDefault)
        connectionsMax = Atomic(settings.connectionsMax)
        let transport = settings.role.transportName
        operations = (table.commands.map(\.name) + ["other"]).map {
            OperationMetrics(registry, transport: transport, operation: $0)
        }
        isCounting = registry.countsRequests
        receivedBytes = registry.counter(.receivedBytesTotal, transport)
        sentBytes = registry.counter(.sentBytesTotal, transport)
        protocolErrors = registry.counter(.rejectedTotal, transport, "protocol_error")
        foreignProtocols = registry.counter(.rejectedTotal, transport, "cross_protocol")
        scriptOverruns = registry.counter(.rejectedTotal, transport, "script_limit")
        dataLimitRefusals = registry.counter(.rejectedTotal, transport, "maxmemory")
        acceptFailures = registry.counter(.rejectedTotal, transport, "accept")
        outputOverflows = registry.counter(.rejectedTotal, transport, "output_bound")
        inputOverflows = registry.counter(.rejectedTotal, transport, "input_bound")
        brokenReplies = registry.counter(.rejectedTotal, transport, "broken_reply")
        stoppedWrites = (
            registry.counter(.rejectedTotal, transport, "failed_read"),
            registry.counter(.rejectedTotal, transport, "failed_write")
        )
        departureWaits = registry.counter(.closedConnectionWaitsTotal)
        sequences = (
            registry.counter(.sequencesTotal, transport, "complete"),
            registry.counter(.sequencesTotal, transport, "stopped"),
            registry.counter(.sequencesTotal, transport, "failed"),
            registry.counter(.sequencedCommandsTotal, transport)
        )
        dismissals = registry.counter(.rejectedTotal, transport, "sent_to_sentinel")
        timeouts = Dictionary(
            uniqueKeysWithValues: ["idle", "slow_command", "slow_reader"].map {
                ($0, registry.counter(.rejectedTotal, transport, $0))
            }
        )
        rejects = Dictionary(
            uniqueKeysWithValues: ServiceError.Code.all.map {
                ($0, registry.counter(.rejectedTotal, transport, $0.rawValue))
            }
        )
        connectionGauge = registry.gauge(.connections, transport)
        blocked = BlockedClients(registry)
        connectionTotal = registry.counter(.connectionsTotal, transport)
        connectionRejects = registry.counter(.rejectedTotal, transport, "too_many_connections")
        authenticator?.control.adopt(RuleCheck.shared.catalog)
        oversight.pause.cover(listenerWith: sessionSource)
        superviseListeners()
        service.eviction?.observe { [limit = oversight.dataLimit] in limit.follow($0) }
    }

    /// The present value of a setting that an operator can change at run time.
    package func current<Value: Sendable>(_ read: (RESPSettings) -> Value) -> Value {
        changedSettings.withLock { read($0) }
    }

    var scriptSettings: ScriptSettings { changedSettings.withLock { $0.scripts } }

    /// Takes the timeouts, the slow log's threshold, and the limits on pipelines, WATCH and scripts from `changed`.
    package func follow(_ changed: RESPSettings) {
        changedSettings.withLock { $0 = changed }
        if settings.role != .sentinel { slowNanoseconds.store(changed.slowNanoseconds, ordering: .relaxed) }
        requestsInFlightMax.store(changed.requestsInFlightMax, ordering: .relaxed)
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

    /// Creates the runner for scripts that this node executes in its role as a group's leader.
    ///
    /// The scripts never run on `eventLoop`.
    package func makeScriptRunner(_ eventLoop: any EventLoop) -> any ProgramRunner { ScriptRunner(self, eventLoop) }

    /// Creates a runner for Redis commands that arrive over HTTP.
    ///
    /// Each request counts as a client of this listener.
    package func makeCommandRunner(_ eventLoop: any EventLoop) -> any CommandRunner {
        InProcessCommands(shared: self, eventLoop: eventLoop)
    }

    /// Cancels the script that is running on the long-script thread, if any, and waits for it to end.
    package func stopScripts() async { await oversight.busy.stop() }

    /// The interval for `refreshClusterMap`.
    ///
    /// Fetching the node's status takes time for each replica. If the listener does not redirect clients, only INFO
    /// inside scripts uses the status, so it can be refreshed less often.
    package var refreshSeconds: Int { settings.isRedirecting ? 1 : min(15, 1 + (latestStatus?.groups.count ?? 0) / 20) }

    package func refreshClusterMap() { service.status { [self] in note($0) } }

    private func loop(of eventLoop: any EventLoop) -> LoopContext {
        registry.state.withLock { state in
            if let known = state.loops[ObjectIdentifier(eventLoop)] { return known }
            let made = LoopContext(eventLoop, self)
            state.loops[ObjectIdentifier(eventLoop)] = made
            return made
        }
    }

    private func register(remoteAddress: String, localAddress: String) -> ClientInfo? {
        let info = registry.state.withLock { state -> ClientInfo? in
            guard !state.isStopping, state.members.count < connectionsMax.load(ordering: .relaxed) else { return nil }
            let now = settings.now()
            let info = ClientInfo(
                id: settings.clientIDs.next(at: settings.node, now: now),
                remoteAddress: remoteAddress,
                localAddress: localAddress,
                connectedAt: now,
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

    func clientInfo(withID id: UInt64) -> ClientInfo? { registry.state.withLock { $0.members[id]?.info } }

    /// Registers an open session, and drains it if the listener is already stopping.
    func attach(_ session: RedisSession) {
        let isStopping = registry.state.withLock { state in
            state.members[session.info.id]?.session = session
            return state.isStopping
        }
        if isStopping { session.loop.eventLoop.execute { session.drain() } }
    }

    /// Unregisters a client that has disconnected.
    func remove(_ info: ClientInfo) {
        let actions = registry.state.withLock { state -> [@Sendable () -> Void]? in
            guard state.members.removeValue(forKey: info.id) != nil else { return nil }
            guard state.members.isEmpty else { return [] }
            defer { state.whenEmpty = [] }
            return state.whenEmpty
        }
        guard let actions else { return }
        connectionGauge.add(-1)
        for action in actions { action() }
    }

    /// All clients, sorted by id.
    var clients: [ClientInfo] {
        registry.state.withLock { $0.members.values.map(\.info).ordered { $0.id < $1.id } }
    }

    /// A closure that changes the connection limit.
    package var connectionsMaxChange: @Sendable (Int) -> Void {
        { [self] count in connectionsMax.store(count, ordering: .relaxed) }
    }

    /// All open sessions, sorted by id.
    package var sessions: [RedisSession] { registry.sessions }

    /// A closure that returns `sessions`, and does not keep the listener alive.
    var sessionSource: @Sendable () -> [RedisSession] { { [weak registry] in registry?.sessions ?? [] } }

    func session(_ id: UInt64) -> RedisSession? { registry.state.withLock { $0.members[id]?.session } }

    /// Updates the cluster map and the nodes' addresses.
    @discardableResult
    func note(_ status: NodeStatus) -> ClusterMap {
        let (map, now) = (ClusterMap(status), settings.now())
        settings.clientIDs.follow(
            members: [settings.node] + status.peers.compactMap { UInt64($0.id).map { NodeID($0) } }
        )
        registry.state.withLock { state in
            for node in map.nodes { state.addresses[node.id] = node.address }
            (state.status, state.map) = (status, map)
            state.scanScope.follow(map, now: now)
        }
        if settings.role == .cluster { messages.hub.relayEvents(of: map.own == nil ? map.ownSlots : nil) }
        return map
    }

    /// The node's status as of the last refresh, for callers that cannot wait; nil before the first refresh.
    var latestStatus: NodeStatus? { registry.state.withLock { $0.status } }

    /// Where Cluster clients reach a node.
    func address(of node: NodeID) -> ClientAddress? { registry.state.withLock { $0.addresses[node] } }

    /// The latest cluster map; nil before the first refresh.
    var clusterMap: ClusterMap? { registry.state.withLock { $0.map } }

    /// Fetches the current cluster map.
    ///
    /// If some slots have no leader, the cluster listener retries for up to 200 ms, because clients reject an
    /// incomplete map. Slots are briefly without a leader during a leadership transfer.
    func findMap(on loop: any EventLoop, retries: Int = 20, _ answer: @escaping @Sendable (ClusterMap) -> Void) {
        service.status { [self] status in
            let map = note(status)
            let hasGap = !status.locations.isEmpty && map.ledSlotCount < Slot.count
            guard hasGap, settings.isRedirecting, retries > 0 else { return answer(map) }
            loop.scheduleTask(in: .milliseconds(10)) { [self] in findMap(on: loop, retries: retries - 1, answer) }
        }
    }

    /// Finds the slots that commands such as KEYS and DBSIZE cover; nil means all slots.
    ///
    /// Redis Cluster clients combine the answers of all masters, so each master covers only the slots that it leads.
    func findScope(_ answer: @escaping @Sendable (SlotSet?) -> Void) {
        guard settings.isRedirecting else { return answer(nil) }
        service.status { [self] status in answer(note(status).ownSlots) }
    }

    /// Finds the slots that a new SCAN of `client` covers; nil means all slots.
    func findScanScope(of client: ClientInfo, _ answer: @escaping @Sendable (SlotSet?) -> Void) {
        guard settings.isRedirecting else { return answer(nil) }
        service.status { [self] status in
            let map = note(status)
            answer(registry.state.withLock { $0.scanScope }.slots(map, connectedAt: client.connectedAt))
        }
    }

    /// The slots that the listings in a script of `client` cover, on the cluster listener.
    func listingScope(of client: ClientInfo, by map: ClusterMap) -> ListingScope {
        let scans = registry.state.withLock { $0.scanScope }
        return .slots(own: map.ownSlots, scanned: scans.slots(map, connectedAt: client.connectedAt))
    }

    package var clientCount: Int { registry.state.withLock { $0.members.count } }

    /// Whether a user exists; `default` always does, because unauthenticated clients have that name.
    func isUser(_ name: String) -> Bool { name == "default" || authenticator?.control.user(name) != nil }

    /// The number of refused connections.
    var rejectedTotal: UInt64 { connectionRejects.value }

    /// The number of GET, GETDEL and GETEX calls with this outcome.
    func reads(_ outcome: OperationOutcome) -> UInt64 {
        zip(table.commands, operations).reduce(0) { sum, row in
            ["get", "getdel", "getex"].contains(row.0.name) ? sum + row.1.total(outcome) : sum
        }
    }

    /// The number of connections accepted since the start.
    var clientTotal: UInt64 { connectionTotal.value }

    /// Stops admitting clients, and returns the open sessions.
    package func beginStop(whenEmpty: @escaping @Sendable () -> Void) -> [RedisSession] {
        let (sessions, isEmpty) = registry.state.withLock { state in
            state.isStopping = true
            if !state.members.isEmpty { state.whenEmpty.append(whenEmpty) }
            return (state.members.values.compactMap(\.session), state.members.isEmpty)
        }
        if isEmpty { whenEmpty() }
        return sessions
    }

    package var isStopping: Bool { registry.state.withLock { $0.isStopping } }
}

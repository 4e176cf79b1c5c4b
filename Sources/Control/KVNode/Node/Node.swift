package import KVBase
import KVEnvironment
package import KVReplication
package import KVService
import Logging

/// One node of a cluster: it builds the node's components, and hands them ticks, messages and events.
///
/// The node has no sockets. The protocol servers call it as a `KeyValueService`, the transport calls it as a
/// `PeerReceiver`, and the simulator runs it unchanged.
///
/// A component holds only components that were built before it, so they form no retain cycle. An event that concerns
/// several components comes to the node, which calls them in a fixed order. Recorded simulation seeds need that order.
///
/// SENDABLE: service calls hop to the home scheduler, which owns all state; other threads read only constants and
/// values that have their own lock.
package final class Node: @unchecked Sendable {
    let context: NodeContext
    let settings: NodeSettings
    let environment: NodeEnvironment
    let home: any Scheduler
    let clock: any Clock
    let log: Logger
    let turnEnd: TurnEnd
    var ticks = TickSchedule()
    /// A test hook that is called for every entry that this node applies.
    package var onApply: ((GroupID, AppliedEntry, _ payload: [UInt8]) -> Void)?

    // MARK: Shared resources

    let host: GroupHost
    let outbox: Outbox
    let controller: ControllerStateMachine
    let identityStore: IdentityStore
    let groups: HostedGroups
    let peers: Peers
    let health: HealthReports
    let storage: NodeStorage
    let snapshots: SnapshotCoordinator
    let groupLoops: GroupLoops?
    let memory: MemoryGate?
    let messages: MessageHub
    let messageLinks: MessageLinks
    private let scanPositions: ScanPositions
    /// The users and their permissions, for the protocol servers.
    package let access: AccessControl

    // MARK: Components

    let lifecycle: Lifecycle
    let cluster: ClusterView
    let calls: PeerCalls
    /// Carries administrators' HTTP requests between nodes.
    package let adminRelay: AdminRelay
    let leaders: LeaderDirectory
    let controllerClient: ControllerClient
    let recordKeeper: RecordKeeper
    let services: ClusterServices
    private let parking: RequestParking
    let router: Router
    let turnRouter: TurnRouter
    let roundCalls: RoundCalls
    let coordinator: Coordinator
    let lockResolver: LockResolver
    let cursors: ScanCursors
    let proxyServer: ProxyServer
    let waits: Waits
    let waitServer: WaitServer
    let changeReader: ChangeReader
    let changeServer: ChangeServer
    let retentionKeeper: RetentionKeeper
    let evictionKeeper: EvictionKeeper
    let evictionOrders: EvictionOrders
    let contactWatch: ContactWatch
    let scans: Scans
    let messageRelay: MessageRelay
    let replicaKeeper: ReplicaKeeper
    let membership: Membership
    let handshakes: Handshakes
    let clockKeeper: ClockKeeper
    let shardMover: ShardMover
    let founder: ClusterFounder
    let users: UserAdministration
    /// Carries out ACL SETUSER and DELUSER.
    package let ruleChanges: RuleChanges
    let reports: Reports
    private let quorumCheck: QuorumCheck
    let leadership: Leadership
    let reconciliation: Reconciliation
    private let memberList: MemberList
    let placementRunner: PlacementRunner
    let administration: Administration
    let shardOrders: ShardOrders
    let backups: Backups
    let tabletJobs: TabletJobs
    let groupRecoverer: GroupRecoverer
    let takeovers: Takeovers
    let readinessWatch: ReadinessWatch
    let sleepWatch: SleepWatch
    let alarms: Alarms
    let keyUsage: KeyUsage
    let statusReporter: StatusReporter
    let slowRequestReporter: SlowRequestReporter
    let metrics: MetricsCollector
    let overview: Overview
    let timeline: TimelineKeeper
    let sentinel: SentinelRunner
    let keyspaces: Keyspaces
    let sessionKeeper: SessionKeeper

    init(settings: NodeSettings, environment: NodeEnvironment, log: Logger, parts: NodeParts) {
        (self.settings, self.environment, self.log) = (settings, environment, log)
        (home, clock, turnEnd) = (environment.home, environment.clock, parts.host.turnEnd)
        (host, outbox) = (parts.host, parts.host.outbox)
        (controller, identityStore) = (parts.controller, parts.identityStore)
        context = NodeContext(
            settings: settings,
            identity: identityStore.identity,
            environment: environment,
            log: log,
            turnEnd: turnEnd
        )
        host.timings = GroupTimings(slowNanoseconds: settings.slowRequestNanoseconds, isTiming: settings.timesRequests)
        groups = HostedGroups()
        peers = Peers(idleNanoseconds: settings.peerIdleNanoseconds)
        health = HealthReports()
        storage = NodeStorage(parts, checkedBytesPerSecond: settings.checkedBytesPerSecond, environment: environment)
        groupLoops = environment.groupLoops.map {
            GroupLoops($0, clock: environment.clock, workMin: settings.loopWorkMin)
        }
        snapshots = SnapshotCoordinator(host: host, workers: environment.errands, fileSystem: environment.fileSystem)
        scanPositions = ScanPositions(
            node: settings.node,
            capacity: settings.scanPositionsMax,
            random: environment.randomness.next()
        )
        messages = MessageHub(keyspaceFlags: settings.keyspaceFlags)
        messageLinks = MessageLinks(messages, home: environment.home)
        memory = host.replyBudget.map { MemoryGate($0, environment) }
        access = AccessControl(isDemanded: settings.demandsAuthentication)
        let firstID = environment.randomness.next()
        let hasSeenElection = parts.groups.contains { $0.id == .controller && $0.core.term > 0 }
        let participation = Participation(context.identity, hasSeenElection: hasSeenElection)

        lifecycle = Lifecycle(context, participation: participation)
        cluster = ClusterView(context, controller, groups, peers, initialShardMap: parts.initialShardMap)
        calls = PeerCalls(context, outbox, lifecycle, cluster, firstID: firstID)
        adminRelay = AdminRelay(context, controller, lifecycle, calls)
        leaders = LeaderDirectory(context, controller, groups, cluster, calls)
        controllerClient = ControllerClient(context, controller, groups, lifecycle, cluster, calls)
        recordKeeper = RecordKeeper(context, controller, lifecycle, cluster, calls, controllerClient)
        services = ClusterServices(context, cluster, calls, recordKeeper)
        parking = RequestParking(context, controller, cluster, leaders)
        router = Router(
            context,
            outbox,
            controller,
            groups,
            memory,
            lifecycle,
            cluster,
            calls,
            leaders,
            controllerClient,
            parking,
            firstID: firstID
        )
        turnRouter = TurnRouter(router)
        roundCalls = RoundCalls(context, cluster, leaders, router)
        coordinator = Coordinator(context, host, groups, lifecycle, cluster, router, roundCalls)
        lockResolver = LockResolver(context, groups, roundCalls)
        cursors = ScanCursors(context, scanPositions, lifecycle, cluster, router)
        proxyServer = ProxyServer(
            context,
            outbox,
            groups,
            memory,
            lifecycle,
            cluster,
            leaders,
            parking,
            router,
            cursors
        )
        waits = Waits(context, host, messages, lifecycle, cluster, router)
        waitServer = WaitServer(context, host, groups, lifecycle, cluster, router)
        changeReader = ChangeReader(context, controller, groups, lifecycle, cluster, calls, leaders)
        changeServer = ChangeServer(context, memory, lifecycle, cluster, changeReader)
        retentionKeeper = RetentionKeeper(
            context,
            host,
            controller,
            groups,
            lifecycle,
            cluster,
            calls,
            controllerClient,
            changeServer
        )
        evictionKeeper = EvictionKeeper(context, controller, groups, storage.shared, cluster, calls)
        evictionOrders = EvictionOrders(
            context,
            host,
            controller,
            lifecycle,
            cluster,
            calls,
            controllerClient,
            evictionKeeper
        )
        contactWatch = ContactWatch(context, messages, lifecycle, cluster, leaders, waits, changeServer)
        scans = Scans(context, host, groups, memory, lifecycle, cluster, calls, leaders, router)
        messageRelay = MessageRelay(context, messages, messageLinks, cluster, calls)
        replicaKeeper = ReplicaKeeper(
            context,
            host,
            controller,
            groups,
            health,
            storage,
            snapshots,
            lifecycle,
            leftovers: parts.leftovers
        )
        membership = Membership(
            context,
            outbox,
            controller,
            identityStore,
            groups,
            peers,
            health,
            lifecycle,
            cluster,
            calls,
            parking
        )
        handshakes = Handshakes(context, controller, identityStore, groups, peers, lifecycle, cluster, membership)
        clockKeeper = ClockKeeper(context, host, groups, cluster)
        shardMover = ShardMover(
            context,
            controller,
            groups,
            lifecycle,
            cluster,
            leaders,
            controllerClient,
            replicaKeeper
        )
        founder = ClusterFounder(context, controller, groups, peers, cluster)
        users = UserAdministration(context, controller, groups, access, lifecycle, leaders)
        ruleChanges = RuleChanges(context, controller, lifecycle, cluster, calls, controllerClient, users)
        reports = Reports(context, host, controller, groups, health, snapshots, lifecycle, cluster, calls, router)
        quorumCheck = QuorumCheck(context, controller, groups, lifecycle, cluster, cursors, reports)
        leadership = Leadership(context, host, controller, groups, lifecycle, cluster, leaders, reports, quorumCheck)
        reconciliation = Reconciliation(
            context,
            host,
            controller,
            groups,
            lifecycle,
            cluster,
            calls,
            controllerClient,
            handshakes,
            leadership
        )
        memberList = MemberList(context, controller, peers, cluster, reports)
        placementRunner = PlacementRunner(
            context,
            host,
            controller,
            groups,
            lifecycle,
            cluster,
            calls,
            controllerClient,
            reports,
            memberList
        )
        administration = Administration(
            context,
            controller,
            groups,
            lifecycle,
            cluster,
            controllerClient,
            reports,
            quorumCheck,
            memberList,
            placementRunner
        )
        shardOrders = ShardOrders(
            context,
            controller,
            groups,
            lifecycle,
            cluster,
            leaders,
            controllerClient,
            reports,
            memberList
        )
        backups = Backups(context, controller, groups, lifecycle, cluster)
        tabletJobs = TabletJobs(context, controller, groups, storage, lifecycle, cluster)
        groupRecoverer = GroupRecoverer(context, controller, groups, cluster, calls, controllerClient, shardMover)
        takeovers = Takeovers(context, host, controller, groups, lifecycle)
        readinessWatch = ReadinessWatch(context, host, groups, peers, lifecycle, cluster)
        sleepWatch = SleepWatch(context, host, groups, lifecycle, cluster, calls)
        alarms = Alarms(
            context,
            host,
            groups,
            peers,
            health,
            snapshots,
            lifecycle,
            cluster,
            lockResolver,
            clockKeeper,
            shardMover,
            placementRunner,
            readinessWatch
        )
        keyUsage = KeyUsage(context, controller, groups, cluster, leaders, services, router, alarms)
        statusReporter = StatusReporter(
            context,
            host,
            controller,
            groups,
            health,
            storage,
            snapshots,
            lifecycle,
            cluster,
            leaders,
            readinessWatch,
            alarms
        )
        slowRequestReporter = SlowRequestReporter(context, host, health)
        metrics = MetricsCollector(
            context,
            host,
            controller,
            groups,
            storage,
            snapshots,
            groupLoops,
            parking,
            router,
            coordinator,
            lockResolver,
            changeServer,
            evictionKeeper,
            shardMover,
            placementRunner,
            alarms,
            statusReporter
        )
        overview = Overview(
            context,
            host,
            controller,
            health,
            cluster,
            calls,
            leaders,
            reports,
            readinessWatch,
            alarms,
            statusReporter
        )
        let facts = FactReader(context, controller, groups, cluster, reports, placementRunner, overview)
        timeline = TimelineKeeper(context, lifecycle, services, facts)
        sentinel = SentinelRunner(context, controller, lifecycle, cluster, calls, leaders, contactWatch, readinessWatch)
        keyspaces = Keyspaces(context, router, services)
        sessionKeeper = SessionKeeper(context, groups, cluster, router)

        calls.handler = { [weak self] in try self?.handle($0, $1, from: $2, reply: $3) }
        replicaKeeper.observer = self
        replicaKeeper.onGroupLeft = { [weak self] in self?.leadersChanged(of: [$0]) }
        cluster.noteFeatureLevel()
        retentionKeeper.noteRetention()
        evictionKeeper.publish()
        if let position = parts.recovered.tornTail {
            log.warning("truncated a torn write at the end of the log", metadata: ["at": "\(position)"])
        }
        replicaKeeper.adopt(parts.groups)
    }
}

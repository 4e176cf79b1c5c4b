import KVEnvironment
import KVReplication
import KVService
import Logging

/// The parts of a node that most components need: its resources, its replicas, and its view of the cluster.
///
/// Nothing in the core refers to a component, except through a handler that the node sets.
///
/// SENDABLE: all properties are constants, and each part says which threads may use it.
final class NodeCore: @unchecked Sendable {
    let settings: NodeSettings
    /// The identity with which the node was opened.
    let identity: NodeIdentity
    let environment: NodeEnvironment
    let home: any Scheduler
    let clock: any Clock
    let log: Logger
    let turnEnd: TurnEnd

    // MARK: Replicas and their storage

    let host: GroupHost
    let groups = HostedGroups()
    let groupLoops: GroupLoops?
    let storage: NodeStorage
    let snapshots: SnapshotCoordinator
    let identityStore: IdentityStore
    let health = HealthReports()

    // MARK: State that the protocol servers share

    let access: AccessControl
    let messages: MessageHub
    let scanPositions: ScanPositions

    // MARK: The cluster

    let lifecycle: Lifecycle
    let controller: ControllerStateMachine
    let peers: Peers
    let outbox: Outbox
    let cluster: ClusterView
    let calls: PeerCalls
    let leaders: LeaderDirectory
    let controllerClient: ControllerClient
    /// The id of the first call, and of the first batch of forwarded requests.
    ///
    /// It is random, so that a late answer to an earlier process of this node matches nothing.
    let firstID: UInt64

    init(settings: NodeSettings, environment: NodeEnvironment, log: Logger, parts: NodeParts) {
        (self.settings, self.environment, self.log) = (settings, environment, log)
        (home, clock, turnEnd) = (environment.home, environment.clock, parts.host.turnEnd)
        (host, outbox, controller) = (parts.host, parts.host.outbox, parts.controller)
        (identityStore, identity) = (parts.identityStore, parts.identityStore.identity)
        host.timings = GroupTimings(slowNanoseconds: settings.slowRequestNanoseconds, isTiming: settings.timesRequests)
        storage = NodeStorage(parts, checkedBytesPerSecond: settings.checkedBytesPerSecond, environment: environment)
        groupLoops = environment.groupLoops.map {
            GroupLoops($0, clock: environment.clock, workMin: settings.loopWorkMin)
        }
        snapshots = SnapshotCoordinator(host: host, workers: environment.errands, fileSystem: environment.fileSystem)
        access = AccessControl(isDemanded: settings.demandsAuthentication)
        messages = MessageHub(keyspaceFlags: settings.keyspaceFlags)
        scanPositions = ScanPositions(
            node: settings.node,
            capacity: settings.scanPositionsMax,
            random: environment.randomness.next()
        )
        firstID = environment.randomness.next()

        let context = NodeContext(
            settings: settings,
            identity: identity,
            environment: environment,
            log: log,
            turnEnd: turnEnd
        )
        let hasSeenElection = parts.groups.contains { $0.id == .controller && $0.core.term > 0 }
        lifecycle = Lifecycle(context, participation: Participation(identity, hasSeenElection: hasSeenElection))
        peers = Peers(idleNanoseconds: settings.peerIdleNanoseconds)
        cluster = ClusterView(context, controller, groups, peers, initialShardMap: parts.initialShardMap)
        calls = PeerCalls(context, outbox, lifecycle, cluster, firstID: firstID)
        leaders = LeaderDirectory(context, controller, groups, cluster, calls)
        controllerClient = ControllerClient(context, controller, groups, lifecycle, cluster, calls)
    }

    /// The deadline of a request that arrives now, in monotonic nanoseconds.
    var requestDeadline: UInt64 { clock.monotonicNanoseconds + settings.group.requestTimeoutNanoseconds }
}

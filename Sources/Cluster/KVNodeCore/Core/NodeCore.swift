package import KVEnvironment
package import KVReplication
package import KVService
package import Logging

/// The parts of a node that most components need: its resources, its replicas, and its copy of the cluster.
///
/// Nothing in the core refers to a component, except through a handler that the node sets.
///
/// SENDABLE: all properties are constants, and each part says which threads may use it.
package final class NodeCore: @unchecked Sendable {
    package let settings: NodeSettings
    /// The identity with which the node was opened.
    package let identity: NodeIdentity
    package let environment: NodeEnvironment
    package let home: any Scheduler
    package let clock: any Clock
    package let log: Logger
    package let turnEnd: TurnEnd

    // MARK: Replicas and their storage

    package let host: GroupHost
    package let groups = HostedGroups()
    package let groupLoops: GroupLoops?
    package let storage: NodeStorage
    package let snapshots: SnapshotCoordinator
    package let identityStore: IdentityStore
    package let health = HealthReports()

    // MARK: State that the protocol servers share

    package let access: AccessControl
    package let messages: MessageHub
    package let scanPositions: ScanPositions

    // MARK: The cluster

    package let lifecycle: Lifecycle
    package let controller: ControllerStateMachine
    package let peers: Peers
    package let outbox: Outbox
    package let cluster: ClusterDirectory
    package let calls: PeerCalls
    package let leaders: LeaderDirectory
    package let controllerClient: ControllerClient
    /// The id of the first call, and of the first batch of forwarded requests.
    ///
    /// It is random, so that a late answer to an earlier process of this node matches nothing.
    package let firstID: UInt64

    @export(interface)
    package init(settings: NodeSettings, environment: NodeEnvironment, log: Logger, parts: NodeParts) {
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
        cluster = ClusterDirectory(context, controller, groups, peers, initialShardMap: parts.initialShardMap)
        calls = PeerCalls(context, outbox, lifecycle, cluster, firstID: firstID)
        leaders = LeaderDirectory(context, controller, groups, lifecycle, cluster, calls)
        controllerClient = ControllerClient(context, controller, groups, lifecycle, cluster, leaders, calls)
    }

    /// The deadline of a request that arrives now, in monotonic nanoseconds.
    package var requestDeadline: UInt64 { clock.monotonicNanoseconds + settings.group.requestTimeoutNanoseconds }
}

package import KVBase
import KVController
import KVEnvironment
import KVLog
import KVRaft
package import KVReplication
package import KVRequests
package import KVService
import KVStorage
package import KVTransport
import Logging
import Synchronization

/// One node of a cluster: its identity, log, groups and router.
///
/// The node has no sockets. The protocol servers call it as a `KeyValueService`, the transport calls it as a `PeerReceiver`, and
/// the simulator runs it unchanged. Each folder of this module holds the state of one subject and the extensions that act on it.
///
/// SENDABLE: service calls hop to the home scheduler, which owns all state; what other threads read is constant or has its own
/// lock.
package final class Node: KeyValueService, @unchecked Sendable {
    let settings: NodeSettings
    let environment: NodeEnvironment
    let log: Logger
    let host: GroupHost
    let identity: NodeIdentity
    let identityStore: IdentityStore
    let snapshots: SnapshotCoordinator
    let storage: NodeStorage
    let groupLoops: GroupLoops?

    /// The map of group 0, or the configured map until group 0 has one.
    var shardMap: ShardMap
    let controller: ControllerStateMachine
    var groups = HostedGroups()
    var moving: MovingShards
    var placing: PlacementWork
    var peers: Peers
    var parked: ParkedRequests
    var gate = FeatureGate()
    let memory: MemoryGate?
    /// The cluster's feature level and the layout of its shards, for other threads.
    let clusterLevel = Atomic<UInt8>(0)
    let sharedLayout = Mutex(ShardLayout())
    /// Whether the change stream is on, for other threads.
    let isKeepingChanges = Atomic(false)
    var waits = Waits()
    var changeFeed = ChangeFeed()
    var proxies: OutgoingProxies
    var remote: RemoteGroups
    var repliesReady: [IncomingProxy] = []
    let scanPositions: ScanPositions
    let messages: MessageHub
    let messageLinks: MessageLinks
    var participation: Participation
    var clocks: ClockWatch
    var readiness = Readiness()
    /// Stops the process gracefully at an administrator's request; if nil, such requests are refused.
    package var onStopRequested: (@Sendable () -> Void)?
    var ticks = TickSchedule()
    var shutdown = Shutdown()
    var duties = ControllerDuties()
    var health = HealthReports()
    var summaries = SummaryRounds()
    var readProcess: (@Sendable () -> NodeSummary.Process)?
    var takeovers: [GroupID: PendingTakeover] = [:]

    /// The users and their permissions, for the protocol servers.
    package let access: AccessControl
    /// The size limits that the protocol servers enforce.
    package var requestLimits: RequestLimits { settings.limits }
    /// Sees every entry that is applied here; for tests.
    package var onApply: ((GroupID, AppliedEntry) -> Void)?

    init(
        settings: NodeSettings,
        environment: NodeEnvironment,
        log: Logger,
        parts: NodeParts
    ) {
        self.settings = settings
        self.environment = environment
        self.log = log
        host = parts.host
        clocks = ClockWatch(
            node: settings.node,
            own: parts.host.clock.hostOffset,
            now: environment.clock.monotonicNanoseconds
        )
        host.timings = GroupTimings(
            slowNanoseconds: settings.slowRequestNanoseconds,
            isTiming: settings.timesRequests
        )
        identity = parts.identityStore.identity
        identityStore = parts.identityStore
        participation = Participation(
            identity,
            hasSeenElection: parts.groups.contains { $0.id == .controller && $0.core.term > 0 }
        )
        storage = NodeStorage(parts, checkedBytesPerSecond: settings.checkedBytesPerSecond, environment: environment)
        groupLoops = environment.groupLoops.map {
            GroupLoops($0, clock: environment.clock, workMin: settings.loopWorkMin)
        }
        controller = parts.controller
        shardMap = parts.controller.state.shardMap ?? parts.initialShardMap
        snapshots = SnapshotCoordinator(
            host: parts.host,
            workers: environment.errands,
            fileSystem: environment.fileSystem
        )
        scanPositions = ScanPositions(
            node: settings.node,
            capacity: settings.scanPositionsMax,
            random: environment.randomness.next()
        )
        messages = MessageHub(keyspaceFlags: settings.keyspaceFlags)
        messageLinks = MessageLinks(messages, home: environment.home)
        memory = parts.host.replyBudget.map { MemoryGate($0, environment) }
        let firstID = environment.randomness.next()
        proxies = OutgoingProxies(
            countMax: settings.proxiedRequestsMax,
            bytesMax: settings.waitingBytesMax,
            firstID: firstID
        )
        remote = RemoteGroups(calls: OpenCalls(firstID: firstID))
        moving = MovingShards(frozenNanosecondsMax: settings.moveFreezeNanosecondsMax)
        placing = PlacementWork(settings: settings.placement)
        parked = ParkedRequests(countMax: settings.leaderWaitersMax, bytesMax: settings.waitingBytesMax)
        peers = Peers(idleNanoseconds: settings.peerIdleNanoseconds)
        access = AccessControl(isDemanded: settings.demandsAuthentication)
        noteFeatureLevel()
        noteRetention()
        if let position = parts.recovered.tornTail {
            log.warning("truncated a torn write at the end of the log", metadata: ["at": "\(position)"])
        }
    }

    var sortedGroups: [GroupReplica] { groups.sorted }
    var isStopping: Bool { shutdown.refusesRequests }
    var home: any Scheduler { environment.home }
    var clock: any Clock { environment.clock }
    var outbox: Outbox { host.outbox }
    var turnEnd: TurnEnd { host.turnEnd }

    /// Starts ticking and talking to peers.
    ///
    /// Call it once, on the home scheduler.
    package func start(_ transport: any PeerTransport) {
        outbox.attach(transport)
        turnEnd.onEnd { [weak self] in self?.endTurn() }
        messageLinks.onDue = { [weak self] in self?.turnEnd.ask() }
        messageLinks.leadsKeys = { [weak self] in
            self?.sortedGroups.contains { $0.id != .controller && $0.isLeader } ?? false
        }
        controller.onChange = { [weak self] in self?.controllerChanged() }
        controller.onAccessChange = { [weak self] in self?.accessChanged() }
        accessChanged()
        storage.reporter.notify = { [weak self] id in self?.groups[id]?.noteFlushes() }
        host.log.setEvents(
            NodeLogEvents(
                failed: { [weak self] error in self?.logFailed(error) },
                spaceChanged: { [weak self] reason in self?.logSpaceChanged(reason) },
                dropped: { [weak self] in self?.logDropped() }
            )
        )
        for group in sortedGroups { group.resumeQuarantine() }
        resumeSuperseded()
        startWatchingRecoveries()
        placementsChanged()
        syncPeers()
        syncGroups()
        snapshots.onGivenUp = { [weak self] target, reason in
            self?.log.error(
                "gave up sending a snapshot",
                metadata: ["group": "\(target.group)", "node": "\(target.node)", "reason": "\(reason)"]
            )
        }
        formIfComplete()
        scheduleTick()
        turnEnd.ask()
    }

    private func logFailed(_ error: LogError) {
        let reason = "its log cannot be written (\(error)); check the disk and restart the node"
        for group in sortedGroups { group.stop(reason) }
    }

    private func logSpaceChanged(_ reason: FileError?) {
        if let reason {
            log.error(
                "no room for the log: writes are refused until disk space is freed",
                metadata: ["reason": "\(reason)"]
            )
        } else {
            log.notice("there is room for the log again: writes are accepted")
        }
    }

    private func logDropped() {
        for group in sortedGroups { group.logDropped() }
    }
}

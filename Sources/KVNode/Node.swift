package import KVBase
import KVController
import KVEnvironment
import KVLog
import KVRaft
package import KVReplication
package import KVService
import KVStorage
import Logging

/// A whole node put together: identity, log, groups, router.
///
/// It knows no socket: edges call it as a `KeyValueService`, the transport calls it as a `PeerReceiver`, and the
/// simulator runs it as it is.
///
/// All state is touched on the home scheduler. The service calls may come from any thread and hop there.
///
/// SENDABLE: see above; what other threads read is constant or guards itself.
package final class Node: KeyValueService, @unchecked Sendable {
    let settings: NodeSettings
    let environment: NodeEnvironment
    let log: Logger
    let host: GroupHost
    let identity: NodeIdentity
    let identityStore: IdentityStore
    let snapshots: SnapshotCoordinator
    let storage: NodeStorage

    /// What the cluster's controller says of shards; what the configuration says until it is heard.
    var shardMap: ShardMap
    var controller: ControllerStateMachine
    var groups = HostedGroups()
    /// How far shards are on their way from group to group.
    var moving: MovingShards
    var peers: Peers
    var parked: ParkedRequests
    var proxies: OutgoingProxies
    var repliesReady: [IncomingProxy] = []
    let scanPositions: ScanPositions
    var participation: Participation
    /// How the clocks of the cluster's hosts compare.
    var clocks: ClockWatch
    /// Whether every group has applied what was committed when it was asked, and nothing speaks against it since.
    var readiness = Readiness()
    /// Stops the process gracefully, where an administrator asks for it; nil where nobody can.
    package var onStopRequested: (@Sendable () -> Void)?
    var ticks = TickSchedule()
    var shutdown = Shutdown()
    var duties = ControllerDuties()
    var health = HealthReports()

    /// The users, for the edges of this node.
    package let access: AccessControl
    /// The sizes that edges enforce.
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
        participation = Participation(identity)
        storage = NodeStorage(parts, checkedBytesPerSecond: settings.checkedBytesPerSecond, environment: environment)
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
        proxies = OutgoingProxies(countMax: settings.proxiedRequestsMax, firstID: environment.randomness.next())
        moving = MovingShards(frozenNanosecondsMax: settings.moveFreezeNanosecondsMax)
        parked = ParkedRequests(countMax: settings.leaderWaitersMax)
        peers = Peers(idleNanoseconds: settings.peerIdleNanoseconds)
        access = AccessControl(isDemanded: settings.demandsAuthentication)
        if let position = parts.recovered.tornTail {
            log.warning("the log's last write was torn and is cut", metadata: ["at": "\(position)"])
        }
    }

    var sortedGroups: [GroupReplica] { groups.sorted }
    var isStopping: Bool { shutdown.refusesRequests }
    var home: any Scheduler { environment.home }
    var clock: any Clock { environment.clock }
    var outbox: Outbox { host.outbox }
    var turnEnd: TurnEnd { host.turnEnd }

    /// Takes part from now on.
    ///
    /// Home scheduler, once.
    package func start(_ transport: any PeerTransport) {
        outbox.attach(transport)
        turnEnd.onEnd { [weak self] in self?.endTurn() }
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
        syncPeers()
        syncGroups()
        snapshots.onGivenUp = { [weak self] target, reason in
            self?.log.error(
                "a snapshot was given up",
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
            log.error("no room for the log: writes are refused until there is", metadata: ["reason": "\(reason)"])
        } else {
            log.notice("there is room for the log again: writes are taken")
        }
    }

    private func logDropped() {
        for group in sortedGroups { group.logDropped() }
    }
}

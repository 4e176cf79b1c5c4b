package import KVBase
import KVEnvironment
package import KVRaft
import KVRequests
import KVShard
import KVStorage

/// One group's replica on this node: drives the consensus core and carries out its decisions.
///
/// A turn of the home scheduler has five steps:
/// 1. Requests, messages and finished log writes arrive and are recorded.
/// 2. The turn's writes are proposed as one entry. If enough log writes are in flight, the entry waits and grows, so
///    batches adapt to the load without a timer.
/// 3. The turn's reads share one round of heartbeats or, at a follower, one request to the leader.
/// 4. The core's effects are carried out. Entries and hard state go to the log, and messages go to the outbox. A
///    message that depends on a log write waits for that write.
/// 5. Entries that are committed and durable here are applied in order, and their callers are answered.
///
/// Each subfolder covers one subject. Its structs hold the state and make the decisions, and its extensions of this
/// class carry the decisions out. The state that only a leader has is in `LeaderTerm`.
///
/// SENDABLE: touched on the home scheduler only; jobs on other threads carry their own inputs, and post their results
/// to the home scheduler.
package final class GroupReplica: @unchecked Sendable {
    package let id: GroupID
    package let replica: ReplicaID
    let host: GroupHost
    let settings: GroupSettings
    let machine: any GroupStateMachine
    /// The same object as `machine`; nil in group 0, which has no shards.
    let shards: ShardGroupMachine?
    let store: GroupStore
    let openTablet: TabletOpener
    weak var observer: (any GroupObserver)?

    // Consensus.
    var core: RaftCore
    var effects = Effects()
    var membership: GroupMembership
    /// Maps each replica that has sent a message, but is not yet in the applied configuration, to its node.
    var unknownSenders: [ReplicaID: NodeID] = [:]
    /// Messages from replica ids below this value are dropped, because a recovery has declared those replicas lost.
    var peerReplicaMin: UInt64
    var leadership = Leadership()
    /// Never nil while the core's role is leader.
    var leaderTerm: LeaderTerm?
    var standings: ReplicaStandings
    var quickElection: (any ScheduledJob)?

    // Waiting requests.
    var loggedWrites = LoggedWrites()
    var reads = PendingReads()
    var followerReadPause = FollowerReadPause()
    var lockedPipelinesState = LockedPipelines.State()
    let workerReads = WorkerReads()
    var expiryReads = ExpiryReads()
    var barriers = Barriers()
    var executorWorker = ExecutorWorker()
    /// Whether locks have changed since the lock queue and `lockFetches` were last served.
    var hasLockNews = false
    /// The coordinator's row queries that can now be answered, because their locks have just been applied.
    var lockFetches: [LockFetch] = []

    // The log and the tablets.
    var durability = LogDurability()
    var retention: LogRetention
    package internal(set) var termStarts: TermStarts
    /// The time of the last commands that this process has applied.
    var replayedTime: UInt64 = 0
    var pressure = StoragePressure()
    var pipeline = ApplyPipeline()
    var handover = ShardHandover()
    var expirySweep = ExpirySweep()
    var orphanSearch = OrphanSearch()
    var historyUpkeep = HistoryUpkeep()

    // Time.
    var ticks = ReplicaTicks()
    var sleep = ReplicaSleep()
    /// Whether this replica is on the list that the node visits in each turn, or in `GroupHost.newlyListed`.
    package var isListed = false
    var logClock = LogClock()
    /// How far the log's time is ahead of real time; zero if the difference is negligible.
    package internal(set) var millisecondsAhead: UInt64 = 0

    // Health and metrics.
    var health = ReplicaHealth()
    var activeQuarantine: Quarantine?
    /// Why the group stopped permanently on this node; nil while it runs.
    package private(set) var stopReason: String?
    let timer: RequestTimer
    var counters = ReplicaCounters()
    /// The total cost of the requests that the node has submitted to this replica as leader.
    ///
    /// The unit is the estimated processor time of reading one string value.
    package var servedCost = 0

    /// Creates a replica that resumes from the contents of the log and the tablets.
    package init(
        _ id: GroupID,
        replica: ReplicaID,
        host: GroupHost,
        settings: GroupSettings,
        machine: any GroupStateMachine,
        core: RaftCore,
        membership: GroupMembership,
        store: GroupStore,
        openTablet: @escaping TabletOpener,
        observer: any GroupObserver
    ) {
        self.id = id
        self.replica = replica
        self.host = host
        self.settings = settings
        self.machine = machine
        shards = machine as? ShardGroupMachine
        self.core = core
        self.membership = membership
        self.store = store
        termStarts = store.state.termStarts
        peerReplicaMin = store.state.peerReplicaMin
        self.openTablet = openTablet
        self.observer = observer
        retention = LogRetention(
            truncation: TruncationPoint(index: store.state.truncatedIndex, term: store.state.truncatedTerm),
            memoryBytesMax: settings.logBytesInMemoryMax
        )
        timer = RequestTimer(id, host, timeoutNanoseconds: settings.requestTimeoutNanoseconds)
        standings = ReplicaStandings(silenceNanoseconds: settings.silenceNanoseconds)
        machine.advanceTime(to: store.state.loggedTime)
    }

    /// Advances time by `count` ticks of `tickNanoseconds` each; `host.pace` determines `count`.
    package func tick(_ count: Int) {
        assert(host.home.isCurrentOrIdle)
        guard stopReason == nil else { return }
        noteRest(count)
        if settings.leases { core.now = host.clock.monotonicNanoseconds }
        for _ in 0..<ticks.take(count) { core.tick() }
        let now = host.clock.monotonicNanoseconds
        noteShift()
        noteStorage()
        judgeOwnState()
        tickQuarantine()
        leaveLeadershipToFitterNode(now)
        releaseRequestsFromDisk(at: now)
        if core.role == .leader, mayBeReplaced { expireHeldRequests(at: now) }
        leaderTerm?.expireWrites(at: now, in: self)
        loggedWrites.expire(at: now, cause: diskProblem)
        pipeline.deferral.tick(count)
        followerReads.tick(at: now)
        reads.expire(at: now)
        leaderTerm?.expirePrograms(at: now, in: self)
        if core.role == .leader, mayHaveLocks { lockKeeper?.tick() }
        failLateExpiryReads(at: now)
        if barriers.count > 0 {
            barriers.expire(at: now, ServiceError(.timeout, "group \(id) did not confirm the read in time; try again"))
        }
        considerSleep(after: count)
        host.turnEnd.ask()
    }

    /// Checks for a full disk, for a backlog of flushes, and for damaged tablets.
    ///
    /// This queries every tablet, so it runs once per tick or flush instead of once per write.
    func noteStorage() {
        let tablets = machine.activeTablets
        var local = StoragePressure.Local(
            isDiskFull: host.log.isDiskFull || tablets.contains { $0.tablet.isDiskFull },
            isBehind: tablets.contains { $0.tablet.pressure >= 1 } || Tablet.oweSpace(tablets.lazy.map(\.tablet))
        )
        for hosted in tablets {
            local.slowdown = max(local.slowdown, hosted.tablet.levelZeroPressure)
            switch hosted.tablet.state {
            case .readOnly: (local.isReadOnly, local.hasFailedJob) = (true, true)
            case .retrying: local.hasFailedJob = true
            case .healthy, .diskFull, .damaged: break
            }
        }
        pressure.measured(local, lacksQuorum: lacksQuorumWithRoom)
        if !isQuarantined {
            for hosted in tablets {
                guard case .damaged(let error) = hosted.tablet.state, hasHeir() else { continue }
                quarantine("shard \(hosted.shard) is damaged: \(error)")
            }
        }
        if isStorageBehind { counters.stalledTicks += 1 }
    }

    /// Proposes writes, starts reads and carries out the core's effects.
    ///
    /// Called at the end of each turn for which the replica is listed. `apply` follows once the turn's log writes and
    /// messages are on their way.
    package func endTurn() {
        assert(host.home.isCurrentOrIdle)
        guard stopReason == nil else { return }
        if core.role == .leader, !mayBeReplaced {
            leaderTerm?.advanceWrites(in: self)
            if reads.isFillingLeased { serveByLease() }
            if reads.isFilling { beginReadRound() }
        }
        carryOutEffects()
        noticeRoleChange()
        if reads.isFilling, core.role != .leader, stopReason == nil { followerReads.beginRound() }
    }

    /// The error for requests to a replica that has stopped.
    func stoppedError(_ reason: String) -> ServiceError {
        ServiceError(.unavailable, "group \(id) stopped on this node: \(reason)")
    }

    /// The error for requests to a replica that has stopped or is quarantined; nil while it serves.
    var outageError: ServiceError? { stopReason.map(stoppedError) ?? quarantineError }

    /// Permanently stops the group on this node, for example because its data or its log is damaged.
    package func stop(_ reason: String) {
        assert(host.home.isCurrentOrIdle)
        guard stopReason == nil else { return }
        wakeGroup()
        stopReason = reason
        quickElection?.cancel()
        failApplying("the group stopped on this node: \(reason)")
        barriers.failAll(stoppedError(reason))
        loggedWrites.failAll()
        giveBack()
        for batch in reads.takeAll() { returnToRouter(batch) }
        if mayHaveRequestsAtBadDisk { rerouteWorkerRequests() }
        observer?.groupStopped(self, reason: reason)
    }
}

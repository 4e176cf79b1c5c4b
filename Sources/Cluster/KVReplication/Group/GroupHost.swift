package import KVBase
package import KVEnvironment
package import KVRaft
package import KVRequests
package import KVShard

/// The resources that all groups of a node share.
///
/// SENDABLE: the references never change, and each referenced object documents its own threading rules.
package final class GroupHost: @unchecked Sendable {
    package let fileSystem: any FileSystem
    let diskActivity: DiskActivity
    package internal(set) var disk = DiskHealth()
    /// The scheduler that owns the state of all groups.
    package let home: any Scheduler
    /// Runs jobs that read blocks.
    package let readers: any WorkerPool
    /// Runs jobs that read many rows, so that they do not delay short reads.
    package let scanners: any WorkerPool
    /// Runs the leaders' searches for expired rows and for keys to evict.
    package let sweepers: any WorkerPool
    let largeReads = LargeReads()
    /// Limits how much reply data the `readers` and `scanners` may queue for the home scheduler.
    let answerGate = AnswerGate()
    /// Limits the memory that replies may use; nil if the node has no memory limit.
    package var replyBudget: ReplyBudget?
    package let answers: OpenAnswers
    /// The node's clock, whose wall time is corrected against the other nodes.
    package let clock: SteadyClock
    /// The nodes whose wall clocks disagree with the majority, possibly including this node.
    package var wrongClocks: Set<NodeID> = []
    /// How suitable each node's zone is for leaders; lower is better, and the default is 0.
    package var leaderRanks: [NodeID: Int] = [:]
    /// Randomizes election timeouts.
    package let randomness: any Randomness
    /// The write-ahead log that all groups on this node share.
    package let log: NodeLog
    /// Collects the messages to send at the end of the turn.
    package let outbox: Outbox
    /// Runs the node's batched work once, at the end of the home scheduler's current turn.
    package let turnEnd: TurnEnd

    /// Request latencies, by stage.
    package var timings = GroupTimings(slowNanoseconds: 0)

    /// How many expired keys the replicas on this node have removed or replaced.
    package internal(set) var expiredKeys: UInt64 = 0
    /// How many keys the replicas on this node have evicted.
    package internal(set) var evictedKeys: UInt64 = 0

    /// The schedule of the node's ticks.
    package var pace = TickPace()
    /// Whether idle replicas may sleep.
    ///
    /// It is true only while the node can detect a failed peer through group 0, without those replicas' heartbeats.
    package var allowsSleep = false
    /// The groups that have woken up or received work since the node last emptied this list.
    package var newlyListed: [GroupID] = []

    /// Each group's share of the memory for recent log entries, in bytes.
    package var logBytesInMemoryPerGroup = Int.max

    /// Whether placement is on; if so, each group runs on a subset of the nodes, and its replicas can move.
    package var isPlacementOn = false

    /// The standby nodes that hold no voter; leaders do not wait for the replicas on these nodes.
    package var standbyNodes: Set<NodeID> = []
    /// Whether this node's copy of group 0 is recent enough for its replicas to serve.
    package var controllerLease = ControllerLease()
    /// Whether a replica's configuration includes all replicas that group 0 lists for its group.
    ///
    /// After a loss of quorum, a recovery could rebuild the group from any listed replica.
    package var includesPossibleSurvivors: (GroupReplica) -> Bool = { _ in false }

    /// Runs the programs that clients send to this node's leaders.
    package var programRunner: (any ProgramRunner)?

    /// Runs the actions of a committed program, and calls `answer` once its messages have reached the other nodes.
    package var answerAfter: (_ actions: [@Sendable () -> Void], _ answer: @escaping @Sendable () -> Void) -> Void = {
        for action in $0 { action() }
        $1()
    }

    /// Nil unless this node is in the standby.
    package var applyGate: (any ApplyGate)?

    /// Nil unless this node is in the standby, or may be in it again without knowing.
    package var discardGate: (any DiscardGate)?

    /// Whether any client is blocked on a group that this node leads.
    package var hasWaiters = false
    /// The queues of those clients.
    package var waitingClients: (any WaitingClients)?
    /// Whether replicas call `historyChanged`; true if the change history has ever been enabled in the cluster.
    package var reportsHistory = false
    private var work: [NodeLogWork] = []

    func list(_ group: GroupID) {
        newlyListed.append(group)
        turnEnd.ask()
    }

    /// Queues a log write, so that the writes of all groups are submitted together at the end of the turn.
    func queue(_ work: NodeLogWork) {
        self.work.append(work)
    }

    /// Hands the turn's writes to the log.
    package func submitWork() {
        guard !work.isEmpty else { return }
        log.append(work)
        work.removeAll(keepingCapacity: true)
    }

    package init(
        fileSystem: any FileSystem,
        diskActivity: DiskActivity,
        home: any Scheduler,
        readers: any WorkerPool,
        scanners: any WorkerPool,
        sweepers: any WorkerPool,
        clock: any Clock,
        randomness: any Randomness,
        log: NodeLog,
        outbox: Outbox,
        turnEnd: TurnEnd,
        answerLimits: AnswerLimits
    ) {
        answers = OpenAnswers(answerLimits, clock: clock, randomness: randomness)
        self.fileSystem = fileSystem
        self.diskActivity = diskActivity
        self.home = home
        self.readers = readers
        self.scanners = scanners
        self.sweepers = sweepers
        self.clock = SteadyClock(clock)
        self.randomness = randomness
        self.log = log
        self.outbox = outbox
        self.turnEnd = turnEnd
    }
}

/// Callbacks from a group to its node, made on the home scheduler.
package protocol GroupObserver: AnyObject {
    /// The role, term or leader changed.
    func groupChanged(_ group: GroupReplica)
    /// A configuration entry is being applied.
    func configurationChanged(_ group: GroupReplica)
    /// Passes a request back to the router.
    ///
    /// This replica did not execute the request, because it is no longer the leader.
    func reroute(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin)
    /// Sends a read to the leader without delay, because this follower cannot answer it.
    func passToLeader(_ request: RoutedRequest, origin: Origin)
    /// The replica stopped because its data or log is damaged; it no longer votes, acknowledges or applies.
    func groupStopped(_ group: GroupReplica, reason: String)
    /// The replica stopped because the log, which all groups share, lacks acknowledged entries.
    func groupLostLog(_ group: GroupReplica, reason: String)
    /// The replica's state is invalid, so it neither applies nor leads until it gets a snapshot.
    func groupQuarantined(_ group: GroupReplica, reason: String)
    /// A snapshot replaced the quarantined state.
    func groupRebuilt(_ group: GroupReplica)
    /// The replica left a quarantine for disk errors, and uses its own tablets again.
    func groupResumed(_ group: GroupReplica)
    /// The leader is transferring leadership because it is unfit, for example because its disk is slow.
    func groupStepsAway(_ group: GroupReplica, to node: NodeID)
    /// The first log index to retain for the receivers of snapshots; nil if none must be retained.
    func retainFrom(_ group: GroupReplica) -> LogIndex?
    func entryApplied(_ group: GroupReplica, _ entry: Entry)
    /// A follower needs the group's snapshot.
    func snapshotNeeded(_ group: GroupReplica, _ request: SnapshotRequest)
    /// The leader asks this replica to install a snapshot that has already been transferred.
    func installSnapshot(_ group: GroupReplica, _ offer: SnapshotOffer)
    /// Looks on this node for the tablet that `group` froze when it began to move the shard at this epoch.
    func source(of shard: ShardID, _ epoch: Epoch, in group: GroupID) -> ShardSource
    /// Whether the local replica of `group` is about to adopt this shard.
    func taking(_ shard: ShardID, _ epoch: Epoch, by group: GroupID) -> ShardTaking
    /// The replica has applied a split.
    func shardWasSplit(in group: GroupReplica)
    /// Whether the node's shard map agrees with the group's tablets on each shard's range of slots.
    func knowsRanges(of group: GroupReplica) -> Bool
    /// Returns a request to the node without executing it, because the request's shard is moving or has moved.
    func shardMoves(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin)
    /// Returns true if a large reply to a read may be delivered now.
    ///
    /// Otherwise the observer becomes responsible for the read, and either repeats it later or refuses it.
    func admitsReply(of bytes: Int, to request: RoutedRequest, _ origin: Origin) -> Bool
    /// The current shard map, for the leader executor; nil if there is none.
    var shardLocator: ShardLocator? { get }
    /// The leader executor ran `count` requests that used keys of several slots.
    func spannedSlots(_ group: GroupReplica, count: Int)
    /// The kinds of key events that leaders must record.
    var eventDemand: EventDemand { get }
    /// Called after the leader has applied an entry that produced these events, and has answered the entry's requests.
    ///
    /// `toTrackers` is false if the events have been passed to `invalidateCaches`.
    func keysChanged(_ group: GroupReplica, _ events: KeyEvents, toTrackers: Bool)
    /// Called before the requests of an entry are answered, if tracking clients have sent some of them.
    func invalidateCaches(after changes: [WrittenEvents])
    /// Called instead if the entry's changes cannot be listed in time; the clients of these nodes must forget all keys.
    func invalidateCaches(at nodes: Set<NodeID>)
    /// Called when a leader or follower has applied entries or a snapshot, so that its `histories` may have changed.
    ///
    /// The call is made about once per turn, and only while `GroupHost.reportsHistory` is set.
    func historyChanged(_ group: GroupReplica)
    /// Called when a leader or follower has applied an entry that changed an etcd keyspace.
    func etcdChanged()
    /// Whether cross-group transactions are possible, so that a group's log may hold their locks.
    var mayHaveRounds: Bool { get }
    /// Takes a `coordinated` request that has reached the leader of shard 0.
    func coordinate(_ request: RoutedRequest, origin: Origin)
    /// Sends a request that needs several groups to the coordinator.
    func passToCoordinator(_ request: RoutedRequest, origin: Origin)
    /// Whether this node's coordinator is still working on the given round.
    func isRunning(_ round: RoundID) -> Bool
}

/// The header of an applied entry, for observers.
package struct AppliedEntry: Sendable, Equatable {
    package let index: LogIndex
    package let term: Term
    package let time: UInt64
    package let checksum: UInt32
    /// Whether the entry has commands; only such entries advance the time by which keys expire.
    package let hasCommands: Bool

    package init(_ entry: Entry) {
        index = entry.index
        term = entry.term
        time = entry.time
        checksum = entry.checksum
        hasCommands = entry.kind == .commands
    }
}

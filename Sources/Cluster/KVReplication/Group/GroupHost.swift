package import KVBase
package import KVEnvironment
package import KVRaft
package import KVRequests
package import KVShard

/// What all groups of a node share.
///
/// SENDABLE: the references never change; what they refer to says itself where it may be touched.
package final class GroupHost: @unchecked Sendable {
    /// Files.
    package let fileSystem: any FileSystem
    /// Where all state of groups is touched.
    package let home: any Scheduler
    /// Runs jobs that read blocks.
    package let readers: any WorkerPool
    /// Runs jobs that read many rows, for which nothing else may have to wait.
    package let scanners: any WorkerPool
    /// Where leaders search for expired rows.
    package let sweepers: any WorkerPool
    let largeReads = LargeReads()
    /// Bounds the answers that readers and scanners hand to the home scheduler.
    let answerGate = AnswerGate()
    /// Nil if the node has no memory limit.
    package var replyBudget: ReplyBudget?
    /// Time; the wall time is what the node takes for real.
    package let clock: SteadyClock
    /// The nodes whose wall clocks are wrong, as far as a majority can tell; this one may be among them.
    package var wrongClocks: Set<NodeID> = []
    /// Chance: election time-outs.
    package let randomness: any Randomness
    /// The log of all groups.
    package let log: NodeLog
    /// What goes to other nodes at the end of the turn.
    package let outbox: Outbox
    /// Asks for the end of the turn.
    package let turnEnd: TurnEnd

    /// Where the time of requests goes.
    package var timings = GroupTimings(slowNanoseconds: 0)

    /// How many expired keys the replicas on this node have removed or replaced.
    package internal(set) var expiredKeys: UInt64 = 0

    /// When ticks pass.
    package var pace = TickPace()

    /// Each group's share of the memory for recent log entries, in bytes.
    package var logBytesInMemoryPerGroup = Int.max

    /// Whether groups live on only some of the nodes, so that replicas come and go.
    package var isPlacementOn = false

    /// Whether this node's view of group 0 is recent enough for its replicas to serve.
    package var viewLease = ViewLease()
    /// Whether a replica's configuration includes every replica that a recovery could choose as the survivor.
    package var includesPossibleSurvivors: (GroupReplica) -> Bool = { _ in false }

    /// Runs the programs that clients send to this node's leaders.
    package var programRunner: (any ProgramRunner)?

    /// Pauses the election timers while a large write is applied.
    var electionGrace = ElectionGrace()

    /// Whether blocked clients wait at this node's leaders.
    package var hasWaiters = false
    /// Whether the cluster has ever had a history of changes, so that replicas call `historyChanged`.
    package var reportsHistory = false
    private var work: [NodeLogWork] = []

    /// Queues a write of the log for the end of the turn: one hand-over for all groups.
    func queue(_ work: NodeLogWork) {
        self.work.append(work)
    }

    /// Hands the turn's writes to the log.
    package func submitWork() {
        guard !work.isEmpty else { return }
        log.append(work)
        work.removeAll(keepingCapacity: true)
    }

    /// A host with these parts.
    package init(
        fileSystem: any FileSystem,
        home: any Scheduler,
        readers: any WorkerPool,
        scanners: any WorkerPool,
        sweepers: any WorkerPool,
        clock: any Clock,
        randomness: any Randomness,
        log: NodeLog,
        outbox: Outbox,
        turnEnd: TurnEnd
    ) {
        self.fileSystem = fileSystem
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

/// What a group tells the node that hosts it.
///
/// Home scheduler.
package protocol GroupObserver: AnyObject {
    /// The role, term or leader changed.
    func groupChanged(_ group: GroupReplica)
    /// A configuration entry is being applied.
    func configurationChanged(_ group: GroupReplica)
    /// A request that the group took and did nothing with, because it leads no more: route it anew.
    func reroute(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin)
    /// The group cannot go on: its data or log is damaged. It neither votes, acknowledges nor applies from here on.
    func groupStopped(_ group: GroupReplica, reason: String)
    /// The group stopped since the log lacks entries that were acknowledged: it is the log of the other groups, too.
    func groupLostLog(_ group: GroupReplica, reason: String)
    /// The replica's state is void: it applies nothing, leads nobody and waits for a snapshot.
    func groupQuarantined(_ group: GroupReplica, reason: String)
    /// A snapshot took the place of the void state.
    func groupRebuilt(_ group: GroupReplica)
    /// The leader hands leadership over because its own disk does not follow.
    func groupStepsAway(_ group: GroupReplica, to node: NodeID)
    /// The first index that a snapshot on its way will be followed by; nil where none is under way.
    func retainFrom(_ group: GroupReplica) -> LogIndex?
    /// An entry was applied.
    func entryApplied(_ group: GroupReplica, _ entry: AppliedEntry)
    /// A follower needs the group's snapshot.
    func snapshotNeeded(_ group: GroupReplica, _ request: SnapshotRequest)
    /// A leader asks this replica to install the snapshot whose data it received before.
    func installSnapshot(_ group: GroupReplica, _ offer: SnapshotOffer)
    /// Where the tablet is that another group's replica on this node froze under this epoch.
    func source(of shard: ShardID, _ epoch: Epoch, in group: GroupID) -> ShardSource
    /// Whether another group's replica on this node is about to take a shard over from this one.
    func taking(_ shard: ShardID, _ epoch: Epoch, by group: GroupID) -> ShardTaking
    /// A request whose shard moves, or has moved: nothing was done.
    func shardMoves(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin)
    /// Whether a large reply to a read may be delivered now; if not, the observer takes care of the read.
    func admitsReply(of bytes: Int, to request: RoutedRequest, _ origin: Origin) -> Bool
    /// The shard map as it is now, for the lane; nil if there is none.
    var shardLocator: ShardLocator? { get }
    /// Whether the feature level allows allowances and writes in parts.
    var hasLargeWrites: Bool { get }
    /// Returns `hasLargeWrites`, and asks for that level if it is false.
    /// - Throws: why the level cannot rise.
    func requestLargeWrites() throws(ServiceError) -> Bool
    /// The lane ran this many requests that used keys of several slots.
    func spannedSlots(_ group: GroupReplica, count: Int)
    /// A write to a collection has joined the next entry while clients are blocked; the observer may add writes behind it.
    func collectionWriteQueued(_ bytes: UnsafeRawBufferPointer)
    /// The events that leaders shall record.
    var eventDemand: EventDemand { get }
    /// The leader has applied an entry with these events, and answered its writers.
    func keysChanged(_ group: GroupReplica, _ events: KeyEvents)
    /// This replica, leader or not, has applied entries or a snapshot, so its `histories` may have changed.
    ///
    /// It is called about once in a turn, and only while `GroupHost.reportsHistory` is set.
    func historyChanged(_ group: GroupReplica)
}

extension GroupObserver {
    package func admitsReply(of bytes: Int, to request: RoutedRequest, _ origin: Origin) -> Bool { true }
    package var shardLocator: ShardLocator? { nil }
    package var hasLargeWrites: Bool { true }
    package func requestLargeWrites() throws(ServiceError) -> Bool { true }
    package func spannedSlots(_ group: GroupReplica, count: Int) {}
    package func collectionWriteQueued(_ bytes: UnsafeRawBufferPointer) {}
    package var eventDemand: EventDemand { [] }
    package func keysChanged(_ group: GroupReplica, _ events: KeyEvents) {}
    package func historyChanged(_ group: GroupReplica) {}

    /// Nothing is ever frozen here.
    package func source(of shard: ShardID, _ epoch: Epoch, in group: GroupID) -> ShardSource { .awaited }
    /// Nobody takes anything over.
    package func taking(_ shard: ShardID, _ epoch: Epoch, by group: GroupID) -> ShardTaking { .settled }
    /// It is tried again like one that found no leader.
    package func shardMoves(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin) {
        reroute(bytes, item: item, origin: origin)
    }
}

/// What tells an applied entry from another, for observers.
package struct AppliedEntry: Sendable, Equatable {
    /// Its place.
    package let index: LogIndex
    /// Its term.
    package let term: Term
    /// Its time.
    package let time: UInt64
    /// Its checksum.
    package let checksum: UInt32
    /// Whether it has commands, by whose time keys expire.
    package let hasCommands: Bool

    /// What tells `entry` from another.
    init(_ entry: Entry) {
        index = entry.index
        term = entry.term
        time = entry.time
        checksum = entry.checksum
        hasCommands = entry.kind == .commands
    }
}

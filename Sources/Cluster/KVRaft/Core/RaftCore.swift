import DequeModule
package import KVBase

/// The state machine of one replica of a Raft group; it makes decisions and performs no I/O.
///
/// Inputs are ticks, messages, proposals, reads and the host's reports; `takeEffects` returns the work for the host.
/// The core has no clock or threads, and its randomness is seeded, so the same inputs give the same effects.
///
/// - *Election* (RaftCore+Election): pre-votes, quorum checks and leader stickiness (Ongaro 4.2.3, 9.6). Every vote,
///   including the candidate's own, counts only once it is durable.
/// - *Replication* (RaftCore+Leader, +Replication, +Follower): pipelined appends, with a window for each follower.
///   Refusals carry a term, so one probe skips a whole term. Followers write in parallel with the leader, which counts
///   itself only once its write is durable.
/// - *Commit*: replicas are counted only for entries of the current term. A follower never commits past the last entry
///   of the latest append.
/// - *Reads* (RaftCore+Reads): the commit index is confirmed by a round of heartbeats that many reads share.
/// - *Membership* (RaftCore+Membership): joint consensus with learners, one change at a time, effective when applied.
/// - *Snapshots* (RaftCore+Snapshot): the core tracks their position in the log; the host transfers the data.
///
/// The core traps if the host breaks its contract. Bad input from a peer throws instead.
package struct RaftCore: Sendable {
    /// The exclusive upper limit for terms and indexes, which ensures that adding two of them cannot overflow.
    package static let numberMax: UInt64 = 1 << 62

    package let replica: ReplicaID
    package let settings: RaftSettings
    package internal(set) var term: Term
    /// The candidate that this replica voted for in the current term.
    package internal(set) var vote: ReplicaID?
    package internal(set) var role = Role.follower
    /// The leader of the current term, if known.
    package internal(set) var leader: ReplicaID?
    /// The target of the leadership transfer in progress.
    package internal(set) var transferTarget: ReplicaID?
    /// Whether the commit index must be sent to followers now, even without entries.
    var isCommitDue = false

    /// The replica's log.
    ///
    /// If the host stores its `RaftCore` in a class, it should read log indexes through this property. Calling a getter
    /// of `RaftCore` would copy the whole struct.
    package internal(set) var log: RaftLog
    var tracker: ProgressTracker
    var generator: SeededGenerator

    /// Whether the leader closed its connection and has been silent since, which allows an early campaign.
    var lostLeader = false
    var electionElapsed = 0
    var heartbeatElapsed = 0
    var electionTimeout = 0

    /// No change of the configuration may be proposed before this index is applied.
    var pendingConfigurationIndex: LogIndex = 0
    /// Whether `leaveJointWanted` has been reported since the last heartbeat.
    var askedToLeaveJoint = false
    /// The bytes of this term's entries that are not committed.
    var uncommittedBytes = 0
    /// The snapshot that the host is installing.
    var installing: SnapshotOffer?
    /// Whether the applied state is invalid and awaits a snapshot from the leader; the log is intact.
    package internal(set) var isRebuilding = false

    /// How many rounds of heartbeats or requests for a read index may be in flight; the host may change it at any time.
    package var readRoundsMax = 1
    var leaderReads = LeaderReads()
    var lease = LeaderLease()
    /// The host's clock, in nanoseconds.
    ///
    /// With leases, the host sets it before any call that may start a read round. A stale value only shortens leases.
    package var now: UInt64 = 0
    /// The number of ticks for which this replica must not vote, because a leader may hold a lease.
    var promiseTicks = 0
    /// Whether a recovery keeps this replica from campaigning; the host must then deliver no message.
    package internal(set) var isFenced = false
    var forwardedReads: ForwardedReads

    /// The hard state that was last handed to the host to write; it may not be durable yet.
    var givenHardState: HardState
    var durableTerm: Term
    var durableVote: ReplicaID?

    /// The batches of entries that the host has been given but has not finished applying.
    var applyPages: Deque<ApplyPage> = []
    var applyingBytes = 0
    var isReadingToApply = false
    var readToApply: [Entry] = []

    /// The effects collected for the next `takeEffects`.
    var output = Effects()
    var reportedRole = RoleChange(role: .follower, term: 0, leader: nil)

    struct ApplyPage: Sendable {
        let last: LogIndex
        let bytes: Int
    }

    /// Creates a follower in its last stored term.
    ///
    /// - Parameters:
    ///   - settings: the timeouts and limits.
    ///   - restored: the state read from disk.
    ///   - seed: the random seed, which must differ for each replica and each start.
    /// - Throws: `malformed` or `logLost` if the restored state is inconsistent.
    package init(_ settings: RaftSettings, restored: RestoredState, seed: UInt64) throws(RaftError) {
        precondition(
            settings.heartbeatTicks > 0
                && settings.electionTicks > max(settings.heartbeatTicks, settings.restingHeartbeatTicks),
            "heartbeats each \(settings.heartbeatTicks) ticks, elections after \(settings.electionTicks)"
        )
        self.settings = settings
        self.replica = restored.replica
        log = try RaftLog(restored)
        tracker = ProgressTracker(restored.configuration, lastIndex: log.lastIndex, settings: settings)
        generator = SeededGenerator(seed: seed)
        term = restored.hardState.term
        vote = restored.hardState.vote
        givenHardState = restored.hardState
        durableTerm = term
        durableVote = vote
        forwardedReads = ForwardedReads(firstNumber: generator.next())
        reportedRole.term = term
        commitEarlierChanges()
        drawElectionTimeout()
        // Just before it stopped, this replica may have promised a leader not to vote. Keep that promise after the
        // restart.
        promise()
    }

    // MARK: State

    package var lastIndex: LogIndex { log.lastIndex }
    /// The first index that is still in the log, on disk or in memory.
    package var firstIndex: LogIndex { log.firstIndex }
    /// The first index whose entry is in memory.
    package var firstInMemory: LogIndex { log.firstInMemory }
    /// The last durable index of this replica's log.
    package var durableIndex: LogIndex { log.durable }
    /// The highest index known to be committed.
    package var commit: LogIndex { log.commit }
    /// The last index that the host reported applied.
    package var applied: LogIndex { log.applied }
    /// The time of the newest entry, in milliseconds since 1970; a proposal must not be older.
    package var lastTime: UInt64 { log.lastTime }
    /// Term, vote and commit as they are now, durable or not.
    package var hardState: HardState { HardState(term: term, vote: vote, commit: log.commit) }
    /// The group's configuration as of the last applied entry.
    package var configuration: Configuration { tracker.configuration }
    /// Whether this replica is fit to lead: it is a voter, and is neither installing a snapshot nor rebuilding.
    package var isPromotable: Bool { isSettledVoter && !isRebuilding }
    /// Whether this replica campaigns when its election timer fires.
    ///
    /// A rebuilding replica does so only after a long time without a leader, since it may have the only complete log.
    /// Its host then serves nothing, and transfers leadership once another replica has caught up.
    var mayCampaign: Bool {
        isSettledVoter
            && (!isRebuilding || electionElapsed >= electionTimeout + Self.patienceTimeouts * settings.electionTicks)
    }

    private var isSettledVoter: Bool { tracker.configuration.isVoter(replica) && installing == nil && !isFenced }

    /// How much longer than usual a rebuilding replica waits before it campaigns, in election timeouts.
    static let patienceTimeouts = 4

    /// Whether an entry of the current term is committed, which a leader needs in order to serve reads.
    package var hasCommittedInTerm: Bool { log.term(at: log.commit) == term }
    /// The total size of a leader's uncommitted entries.
    package var uncommittedByteCount: Int { uncommittedBytes }

    /// The term of the entry at `index`, or nil if the log does not hold it.
    package func term(at index: LogIndex) -> Term? { log.term(at: index) }

    /// The progress of every replica, including this one; meaningful only on the leader.
    package var progress: [ReplicaProgress] { tracker.replicas.map(ReplicaProgress.init) }

    // MARK: Sending

    /// A message from this replica in its current term.
    func message(_ payload: consuming Message.Payload, to peer: ReplicaID) -> Message {
        Message(payload, from: replica, to: peer, term: term)
    }

    /// Queues a message to be sent immediately.
    mutating func send(_ message: Message) {
        output.messagesNow.append(message)
    }

    /// Queues a message to be sent once all writes so far are durable.
    mutating func sendDurable(_ message: Message) {
        output.messagesAfterPersist.append(message)
    }

    /// Queues a message to be sent as soon as the current term is durable.
    mutating func sendInTerm(_ message: Message) {
        if term == durableTerm { send(message) } else { sendDurable(message) }
    }

    mutating func trace(_ event: RaftEvent) {
        if settings.tracesEvents { output.events.append(event) }
    }

    mutating func drawElectionTimeout() {
        electionTimeout = settings.electionTicks + Int.random(in: 0..<settings.electionTicks, using: &generator)
    }
}

/// The leader's view of one replica.
package struct ReplicaProgress: Sendable, Equatable {
    package var replica: ReplicaID
    /// The highest index known to be durable on the replica.
    package var match: LogIndex
    /// The index of the next entry to send to the replica.
    package var next: LogIndex
    package var state: ReplicationState
    /// The log index that the snapshot in flight must at least cover; used only in the `snapshot` state.
    package var pendingSnapshot: LogIndex
    /// Whether the replica receives the log but does not vote.
    package var isLearner: Bool
    /// Whether the replica has responded since the last quorum check.
    package var isRecentlyActive: Bool
    /// Whether appends are paused, waiting for a response, a snapshot, or entries from disk.
    package var isPaused: Bool
    /// The number of unacknowledged appends.
    package var inflightCount: Int
    /// Whether the window of unacknowledged appends is full.
    package var isInflightFull: Bool

    init(_ progress: Progress) {
        replica = progress.replica
        match = progress.match
        next = progress.next
        state = progress.state
        pendingSnapshot = progress.pendingSnapshot
        isLearner = progress.isLearner
        isRecentlyActive = progress.isRecentlyActive
        isPaused = progress.isPaused
        inflightCount = progress.inflight.count
        isInflightFull = progress.inflight.isFull
    }
}

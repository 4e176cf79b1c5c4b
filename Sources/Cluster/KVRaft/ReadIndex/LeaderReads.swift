import DequeModule
import KVBase

/// The reads that wait at a leader (Ongaro 6.4).
///
/// - A read records the commit index on arrival. A new leader's commit index may be too low, so reads first wait for
///   the term's first commit.
/// - Each read is assigned to a round of heartbeats, whose number is the read's `position`. Heartbeats carry the latest
///   round number, and followers echo it.
/// - Once a quorum has echoed a number, the reads of that round are ready: this replica was still the leader after they
///   arrived.
/// - While `roundsMax` rounds are in flight, new reads join the next round, which starts as soon as one of them ends.
/// - The first round after a tick goes to all voters. Until the next tick, rounds may go to only the fastest voters.
struct LeaderReads: Sendable {
    struct Read: Sendable {
        /// The replica that requested the read: the leader itself or a follower.
        let from: ReplicaID
        let context: UInt64
        let index: LogIndex
        let position: UInt64
    }

    /// The reads that arrived before this leader committed the first entry of its term.
    private var early: [(from: ReplicaID, context: UInt64)] = []
    private var waiting: Deque<Read> = []
    /// The number of the latest round started, which heartbeats carry.
    private(set) var started: UInt64 = 0
    private(set) var confirmed: UInt64 = 0
    /// The followers that were first to confirm a read round; cleared on every tick.
    var quickest: [ReplicaID] = []

    var count: Int { early.count + waiting.count }

    mutating func addEarly(from: ReplicaID, context: UInt64) {
        early.append((from, context))
    }

    mutating func takeEarly() -> [(from: ReplicaID, context: UInt64)] {
        defer { early = [] }
        return early
    }

    /// Adds a read; returns whether to start a round for it.
    mutating func add(from: ReplicaID, context: UInt64, index: LogIndex, roundsMax: Int = 1) -> Bool {
        let startsRound = startRound(roundsMax: roundsMax)
        let position = startsRound ? started : started + 1
        waiting.append(Read(from: from, context: context, index: index, position: position))
        return startsRound
    }

    /// Records that a quorum has confirmed the rounds through `position`.
    mutating func confirm(_ position: UInt64) {
        confirmed = max(confirmed, min(position, started))
    }

    /// Whether a round in flight may have been sent only to the quickest followers.
    var awaitsQuickest: Bool { !quickest.isEmpty && started > confirmed }

    /// Removes and returns the oldest read if a quorum has confirmed its round; otherwise returns nil.
    mutating func takeReady() -> Read? {
        guard let first = waiting.first, first.position <= confirmed else { return nil }
        return waiting.removeFirst()
    }

    /// Starts a round if reads wait for one and there is room for it; returns whether it did.
    mutating func startNextRound(roundsMax: Int) -> Bool {
        waiting.last?.position ?? 0 > started && startRound(roundsMax: roundsMax)
    }

    /// Starts a round if there is room for it, even without waiting reads; returns whether it did.
    mutating func startRound(roundsMax: Int = 1) -> Bool {
        guard started - confirmed < roundsMax else { return false }
        started += 1
        return true
    }

    /// Removes all reads, and returns the contexts of the reads that the local replica (`own`) requested.
    mutating func removeAll(own: ReplicaID) -> [UInt64] {
        let failed = early.filter { $0.from == own }.map(\.context) + waiting.filter { $0.from == own }.map(\.context)
        self = LeaderReads()
        return failed
    }
}

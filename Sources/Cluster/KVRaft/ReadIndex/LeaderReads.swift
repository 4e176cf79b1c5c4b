import DequeModule
import KVBase

/// The reads that wait at a leader (Ongaro 6.4).
///
/// - A read records the commit index on arrival. That index may be too low until the term's first commit, so earlier
///   reads wait.
/// - Each read gets a position, the number of its round. Heartbeats carry the latest started position, and followers
///   echo it.
/// - A quorum's echo proves that this replica still led after the reads up to that position arrived, so they are ready.
/// - While a round is in flight, new reads join the next round, which starts as soon as the current one ends.
/// - The first round after a tick asks all voters. Until the next tick, rounds may ask only the quickest of them.
struct LeaderReads: Sendable {
    struct Read: Sendable {
        /// The replica that requested the read: the leader itself or a follower.
        let from: ReplicaID
        let context: UInt64
        let index: LogIndex
        let position: UInt64
    }

    /// Reads from before the term's first commit.
    private var early: [(from: ReplicaID, context: UInt64)] = []
    private var waiting: Deque<Read> = []
    /// The number of the latest round started, which heartbeats carry.
    private(set) var started: UInt64 = 0
    private(set) var confirmed: UInt64 = 0
    /// The followers that formed the quorum of a round since the last tick; empty if there was none.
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
    mutating func add(from: ReplicaID, context: UInt64, index: LogIndex) -> Bool {
        let startsRound = startRound()
        let position = startsRound ? started : started + 1
        waiting.append(Read(from: from, context: context, index: index, position: position))
        return startsRound
    }

    /// Records that a quorum has confirmed the rounds through `position`.
    mutating func confirm(_ position: UInt64) {
        confirmed = max(confirmed, min(position, started))
    }

    /// Whether the round in flight may have been sent only to the quickest followers.
    var awaitsQuickest: Bool { !quickest.isEmpty && started > confirmed }

    /// The next read that is ready, or nil.
    mutating func takeReady() -> Read? {
        guard let first = waiting.first, first.position <= confirmed else { return nil }
        return waiting.removeFirst()
    }

    /// Starts a round if reads are waiting and none is in flight; returns whether it did.
    mutating func startNextRound() -> Bool {
        !waiting.isEmpty && startRound()
    }

    /// Starts a round unless one is in flight, even without waiting reads; returns whether it did.
    mutating func startRound() -> Bool {
        guard started == confirmed else { return false }
        started += 1
        return true
    }

    /// Removes all reads; returns the contexts of those from `own`.
    mutating func removeAll(own: ReplicaID) -> [UInt64] {
        let failed = early.filter { $0.from == own }.map(\.context) + waiting.filter { $0.from == own }.map(\.context)
        self = LeaderReads()
        return failed
    }
}

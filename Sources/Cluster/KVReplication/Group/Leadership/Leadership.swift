import KVBase
import KVRaft

/// Follows the changes of a group's leader, and decides when and to whom this replica transfers leadership.
struct Leadership {
    /// A voter that could lead next.
    struct Candidate {
        let node: NodeID
        /// The highest index that the voter is known to hold.
        let match: LogIndex
        var hasWrongClock = false
        var isDiskFull = false
        var isDiskSuspect = false
        /// See `GroupHost.leaderRanks`.
        var zoneRank = 0
    }

    private(set) var electionsBegun: UInt64 = 0
    private(set) var leaderChanges: UInt64 = 0
    /// How often this replica gave up leadership because it was unfit.
    private(set) var stepsAway: UInt64 = 0
    /// The latest leader that this replica has heard from after it was stopped.
    ///
    /// The node itself is still running, and needs to know the leader in order to forward requests.
    private(set) var leaderSinceStop: (term: Term, node: NodeID)?

    private var known: (role: Role, term: Term, leader: ReplicaID?) = (.follower, 0, nil)
    private var lastLeader: ReplicaID?
    private var steppedAwayAt: UInt64 = 0

    // MARK: Changes

    /// Notes the core's role, term and leader; returns whether any of them changed.
    mutating func observe(role: Role, term: Term, leader: ReplicaID?) -> Bool {
        guard (role, term, leader) != known else { return false }
        if role == .candidate || role == .preCandidate, role != known.role || term != known.term { electionsBegun += 1 }
        if let leader, leader != lastLeader {
            lastLeader = leader
            leaderChanges += 1
        }
        known = (role, term, leader)
        return true
    }

    mutating func heardWhileStopped(fromLeader node: NodeID, term: Term, ownTerm: Term) {
        if term >= leaderSinceStop?.term ?? ownTerm { leaderSinceStop = (term, node) }
    }

    // MARK: Transfers

    /// Chooses the next leader: the preferred candidate with the longest log.
    ///
    /// If possible, it avoids these nodes, in order of priority:
    /// - A node whose disk hangs or fails.
    /// - The target of the last transfer, which may be unable to take over.
    /// - A node with a wrong clock, which would transfer leadership again.
    /// - A node with a full disk, which would refuse writes.
    /// - A node in a standby zone, or outside the preferred zones.
    static func successor(among candidates: [Candidate], lastTarget: NodeID?) -> NodeID? {
        let preferences: [(Candidate) -> Bool] = [
            { !$0.isDiskSuspect }, { $0.node != lastTarget }, { !$0.hasWrongClock }, { !$0.isDiskFull },
        ]
        let best = preferences.reduce(candidates) { candidates, isPreferred in
            let preferred = candidates.filter(isPreferred)
            return preferred.isEmpty ? candidates : preferred
        }
        return best.max { ($1.zoneRank, $0.match) < ($0.zoneRank, $1.match) }?.node
    }

    /// Whether enough time has passed since the last transfer.
    ///
    /// The pause keeps unfit nodes from passing leadership back and forth.
    func mayStepAway(at now: UInt64, pauseNanoseconds: UInt64) -> Bool {
        steppedAwayAt == 0 || now > steppedAwayAt + pauseNanoseconds
    }

    mutating func steppedAway(at now: UInt64) {
        steppedAwayAt = now
        stepsAway += 1
    }
}

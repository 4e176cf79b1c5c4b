import KVBase

/// Decides which node a sentinel names as the master.
///
/// Every node serves every request, so a disagreement between sentinels is harmless, and they need no vote. They agree
/// because they follow the same rules:
///
/// 1. The master stays while it is usable.
/// 2. Without a master, name the node that another sentinel already names, or else the preferred node.
/// 3. The preferred node is the leader. If the leader cannot be named, the ready node with the lowest id is preferred.
/// 4. A usable master is replaced only by a node that has been continuously preferred for 2 × `patienceNanoseconds`.
struct MasterChoice {
    private struct Heard {
        var notice: SentinelNotice
        var at: UInt64
    }

    /// How long to wait for a new leader before naming another node as master, so that one failure causes only one
    /// switch.
    static let electionNanoseconds: UInt64 = 500_000_000

    private(set) var master: NodeID?
    private(set) var switchCount: UInt64 = 0
    /// Whether answers to clients should wait.
    ///
    /// They wait if a master is expected soon, or if this node is the master and may be cut off.
    private(set) var isChoosing = false
    private let own: NodeID
    private let patienceNanoseconds: UInt64
    private var ownAvailability = Availability.down
    private var peers: [NodeID: Heard] = [:]
    private var lastMaster: NodeID?
    private var decidedAt: UInt64 = 0
    private var vacatedAt: UInt64?
    /// While there is no master, the time since which a ready node could have been named instead of the leader.
    private var fillableSince: UInt64?
    private var challenger: (node: NodeID, since: UInt64)?

    init(own: NodeID, patienceNanoseconds: UInt64) {
        self.own = own
        self.patienceNanoseconds = patienceNanoseconds
    }

    /// Records a peer's notice, and returns whether it differs from that peer's previous notice.
    @discardableResult
    mutating func hear(_ notice: SentinelNotice, from node: NodeID, now: UInt64) -> Bool {
        peers.updateValue(Heard(notice: notice, at: now), forKey: node)?.notice != notice
    }

    /// Marks a peer as down because its connection has closed, without waiting for its last notice to expire.
    mutating func forget(_ node: NodeID) { peers[node] = nil }

    /// Whether a node's sentinel had been heard recently at the last decision.
    func isHeard(_ node: NodeID) -> Bool { node == own || peers[node] != nil }

    /// A node's availability at the last decision.
    func availability(of node: NodeID) -> Availability {
        node == own ? ownAvailability : peers[node]?.notice.availability ?? .down
    }

    /// Updates `master`.
    ///
    /// `members` are the main site's nodes with a sentinel, in the order of their ids. `leader` is nil during an election.
    mutating func decide(members: [NodeID], leader: NodeID?, ownAvailability: Availability, now: UInt64) {
        self.ownAvailability = ownAvailability
        peers = peers.filter { now < $0.value.at + patienceNanoseconds }
        // If this process was paused, the other sentinels may have named another master meanwhile, so choose again.
        let wasPaused = now >= decidedAt + patienceNanoseconds
        decidedAt = now
        if let node = master, wasPaused || !members.contains(node) || !availability(of: node).isUsable {
            (master, vacatedAt, challenger) = (nil, now, nil)
        }
        let ready = members.filter { availability(of: $0) == .ready }
        let readyLeader = ready.first { $0 == leader }
        if master != nil {
            challenge(with: leader == nil ? nil : readyLeader ?? ready.first, now: now)
        } else {
            fillableSince = ready.isEmpty ? nil : fillableSince ?? now
            let isLeaderExcluded = leader.map { !members.contains($0) || availability(of: $0) == .drained } ?? false
            let fallback = isLeaderExcluded || !Self.isWithinElection(of: fillableSince, now) ? ready.first : nil
            let named = members.compactMap { peers[$0]?.notice.master }.first { ready.contains($0) }
            if let node = named ?? readyLeader ?? fallback { name(node) }
        }
        let expectsMaster =
            fillableSince != nil || (ownAvailability != .down && Self.isWithinElection(of: vacatedAt, now))
        isChoosing = master == nil ? expectsMaster : master == own && ownAvailability == .unsure
    }

    private static func isWithinElection(of start: UInt64?, _ now: UInt64) -> Bool {
        start.map { now < $0 + electionNanoseconds } ?? false
    }

    private mutating func challenge(with preferred: NodeID?, now: UInt64) {
        guard let preferred, preferred != master else {
            challenger = nil
            return
        }
        let since = challenger.flatMap { $0.node == preferred ? $0.since : nil } ?? now
        challenger = (preferred, since)
        if now >= since + 2 * patienceNanoseconds { name(preferred) }
    }

    private mutating func name(_ node: NodeID) {
        if let lastMaster, lastMaster != node { switchCount += 1 }
        (master, lastMaster) = (node, node)
        (fillableSince, challenger) = (nil, nil)
    }
}

import KVBase
import KVReplication

/// Compares the hosts' wall clocks, decides what this node takes for real time, and says which clock is wrong.
///
/// Every clock is kept as an offset: its reading minus this host's monotonic time, in milliseconds.
struct ClockWatch {
    private let node: NodeID
    private var steady: SteadyTime
    private var peers: [NodeID: Int64] = [:]
    /// The clocks of the last comparison, this host's included.
    private var compared: [NodeID: Int64] = [:]
    private var comparison = ClockComparison([:], memberCount: 1)

    /// A slower answer says too little about a clock.
    private static let roundTripNanosecondsMax: UInt64 = 2_000_000_000

    init(node: NodeID, own: Int64, now: UInt64) {
        self.node = node
        steady = SteadyTime(own: own, now: now)
    }

    /// The offset of what this node takes for real time.
    var offset: Int64 { steady.offset }

    /// The nodes whose clocks differ from the majority's.
    var wrongNodes: Set<NodeID> { Set(comparison.wrong.keys) }

    /// Notes what a peer's clock showed in the middle of a round trip that ends `now`.
    /// - Returns: Whether the reading is exact enough to be used.
    mutating func note(_ peer: NodeID, shows milliseconds: UInt64, roundTripNanoseconds: UInt64, now: UInt64) -> Bool {
        guard roundTripNanoseconds <= Self.roundTripNanosecondsMax else { return false }
        let then = now - min(now, roundTripNanoseconds / 2)
        peers[peer] = Int64(clamping: milliseconds) - Int64(clamping: then / 1_000_000)
        return true
    }

    mutating func forget(_ peer: NodeID) { peers[peer] = nil }

    /// Compares this host's clock with the clocks of those peers that `counts` accepts.
    ///
    /// `logged` is the latest time in this node's log, in milliseconds since 1970.
    mutating func compare(own: Int64, logged: UInt64, memberCount: Int, now: UInt64, counts: (NodeID) -> Bool) {
        compared = peers.filter { counts($0.key) }
        compared[node] = own
        comparison = ClockComparison(compared, memberCount: max(memberCount, 1))
        steady.noteLogged(logged, now: now)
        steady.observe(comparison, own: own, now: now)
    }

    /// The texts of the clock alarm; empty if all is well.
    var problems: [String] {
        let tools = "(timedatectl, chronyc tracking)"
        guard comparison.majority == nil else {
            return comparison.wrong.sorted { $0.key < $1.key }.map { node, ahead in
                "the clock of node \(node) is \(Self.distance(ahead)) the clocks of most nodes, so that node leads no group."
                    + " Correct the clock on that host \(tools)"
            }
        }
        guard comparison.isUnanimous else {
            let nodes = compared.keys.sorted().map(\.description).joined(separator: " and ")
            return [
                "the clocks of nodes \(nodes) differ, and too few nodes are connected to tell which is wrong."
                    + " Compare the clocks and correct the wrong one \(tools)"
            ]
        }
        let jump = compared[node, default: offset] - offset
        guard jump.magnitude > ClockComparison.toleranceMilliseconds else { return [] }
        return [
            "the clock of this host jumped, and is \(Self.distance(jump)) the time that this node uses. If the clock is wrong,"
                + " correct it \(tools). After ten minutes the node accepts the new time, and keys expire by it"
        ]
    }

    private static func distance(_ ahead: Int64) -> String {
        "\(ahead.magnitude / 1_000) s \(ahead > 0 ? "ahead of" : "behind")"
    }
}

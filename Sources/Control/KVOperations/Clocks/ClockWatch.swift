import KVBase
import KVReplication
import KVTransport

/// Compares the hosts' wall clocks, estimates the real time, and identifies wrong clocks.
///
/// Every clock is kept as an offset: its reading minus this host's monotonic time, in milliseconds.
struct ClockWatch {
    private let node: NodeID
    private var steady: SteadyTime
    private var peers: [NodeID: (wall: Int64, time: SteadyTime.Peer)] = [:]
    /// The clock offsets used in the last comparison, including this host's offset.
    private var compared: [NodeID: Int64] = [:]
    private var comparison = ClockComparison([:], memberCount: 1)

    /// Readings are clamped to this value, so that their sums cannot overflow.
    private static let millisecondsMax: UInt64 = 1 << 60

    init(node: NodeID, own: Int64, now: UInt64) {
        self.node = node
        steady = SteadyTime(own: own, now: now)
    }

    /// The estimated real time minus this host's monotonic time, in milliseconds.
    var offset: Int64 { steady.offset }

    var confidence: TimeConfidence { steady.confidence }

    /// The nodes whose clocks differ from the majority's.
    var wrongNodes: Set<NodeID> { Set(comparison.wrong.keys) }

    /// Records a peer's clock reading, taken during a round trip that has just ended.
    ///
    /// The peer could have read its clock at any point in the round trip. This method assumes the point that best
    /// agrees with this node's time, so that a slow answer does not shift the estimate.
    mutating func note(_ peer: NodeID, shows reading: ClockReading, roundTripNanoseconds: UInt64, now: UInt64) {
        let shown = Int64(min(reading.steadyMilliseconds, Self.millisecondsMax))
        let earliest = shown - Int64(now / 1_000_000)
        let latest = earliest + Int64(roundTripNanoseconds / 1_000_000)
        var estimate = min(max(offset, earliest), latest)
        // When adopting a peer's time, use the earliest estimate, so that keys never expire early.
        if reading.confidence > confidence, estimate != offset { estimate = earliest }
        let time = SteadyTime.Peer(offset: estimate, confidence: reading.confidence)
        peers[peer] = (estimate + Int64(min(reading.wallMilliseconds, Self.millisecondsMax)) - shown, time)
        steady.learn(from: time, now: now)
    }

    mutating func forget(_ peer: NodeID) { peers[peer] = nil }

    /// Compares this host's clock with the peers' clocks, and updates the estimate of the real time.
    ///
    /// The `counts` closure selects the peers to include. The `logged` argument is the latest timestamp in this node's
    /// log, in milliseconds since 1970.
    mutating func compare(own: Int64, logged: UInt64, memberCount: Int, now: UInt64, counts: (NodeID) -> Bool) {
        let counted = peers.filter { counts($0.key) }
        compared = counted.mapValues(\.wall)
        compared[node] = own
        comparison = ClockComparison(compared, memberCount: memberCount)
        steady.noteLogged(logged, now: now)
        steady.observe(comparison, peers: counted.values.map(\.time), own: own, now: now)
    }

    /// The texts of the clock alarm; empty if all is well.
    var problems: [String] {
        let tools = "(timedatectl, chronyc tracking)"
        guard comparison.majority == nil else {
            return comparison.wrong.ordered { $0.key < $1.key }.map { node, ahead in
                "the clock of node \(node) is \(Self.distance(ahead)) the clocks of most nodes, so that node leads no group."
                    + " Correct the clock on that host \(tools)"
            }
        }
        guard comparison.isUnanimous else {
            let nodes = compared.keys.ordered().map(\.description).joined(separator: " and ")
            return [
                "the clocks of nodes \(nodes) differ, and too few connected nodes agree to tell which is wrong."
                    + " Compare the clocks and correct the wrong one \(tools)"
            ]
        }
        let jump = compared[node, default: offset] - offset
        guard jump.magnitude > ClockComparison.toleranceMilliseconds else { return [] }
        return [
            "the clock of this host jumped, and is \(Self.distance(jump)) the time that this node uses. If the clock is wrong,"
                + " correct it \(tools). Otherwise the node will accept the new time, and keys will expire by it"
        ]
    }

    private static func distance(_ ahead: Int64) -> String {
        "\((ahead.magnitude + 500) / 1_000) s \(ahead > 0 ? "ahead of" : "behind")"
    }
}

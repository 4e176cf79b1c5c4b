import KVBase
import KVService

/// Decides which nodes and replicas must not leave the standby yet, from the standby nodes' reports.
///
/// See docs/design/recovery-point.md#leaving-the-standby.
struct StandbyDepartures {
    /// The inputs of a decision.
    struct Facts {
        var nodes: [NodeID: StandbyBoard.Presence]
        /// The nodes that are being drained or removed.
        var emptying: Set<NodeID> = []
        var settings: PlacementSettings
    }

    /// The nodes whose removal an operator has begun here while they were down, and that have not returned since.
    private var removedWhileDown: Set<NodeID> = []

    // MARK: Nodes

    mutating func noteRemoval(of node: NodeID) { removedWhileDown.insert(node) }

    mutating func noteReturn(of node: NodeID) { removedWhileDown.remove(node) }

    /// The nodes that may have the only copy of a shard, each with the reason.
    ///
    /// Only a node itself knows that the others have all its data, so a silent node stays for a while. Its silence counts
    /// only while another node answers, because the link between the sites may be at fault.
    func neededNodes(_ facts: Facts) -> [NodeID: String] {
        let risk = "may have the standby's only copy of a shard"
        var reasons: [NodeID: String] = [:]
        for (node, presence) in facts.nodes {
            switch presence {
            case .answering(let report) where report.isNeeded:
                reasons[node] = "node \(node) \(risk), and stays until the other standby nodes run and have caught up"
            case .silent where !isGivenUp(node, facts):
                reasons[node] =
                    "node \(node) does not answer, and \(risk). It stays until it has been down for"
                    + " \(patience(with: node, facts.settings) / 1_000_000_000) s while another standby node answers"
                    + (removedWhileDown.contains(node) ? "" : " (placement.repair_after)")
            case .answering, .silent: break
            }
        }
        return reasons
    }

    /// A silent node may only be rebooting, unless an operator has given it up.
    private func patience(with node: NodeID, _ settings: PlacementSettings) -> UInt64 {
        removedWhileDown.contains(node) ? settings.patienceNanoseconds : settings.repairAfterNanoseconds
    }

    // MARK: Replicas

    /// The leaving replicas on which a node's recovery point may still depend; `seats` are all of the group.
    ///
    /// A replica does not wait if its node is given up, or if the group can be rebuilt only on that node.
    func neededSeats(among seats: [StandbyRoster.Seat], of group: GroupID, _ facts: Facts) -> [StandbyRoster.Seat] {
        let reports = facts.nodes.compactMapValues { if case .answering(let report) = $0 { report } else { nil } }
        let hasSuccessor = seats.contains { !$0.isLeaving && !isGivenUp($0.node, facts) }
        let targets = Set(reports.keys).subtracting(facts.emptying)
        let isInTheWay = !hasSuccessor && targets.isSubset(of: seats.map(\.node))
        return seats.outgoing.filter { seat in
            guard !isGivenUp(seat.node, facts), !(isInTheWay && targets.contains(seat.node)) else { return false }
            return reports.isEmpty
                || reports.values.compactMap(\.releasedReplicas).contains { $0[group]?.contains(seat.replica) != true }
        }
    }

    private func isGivenUp(_ node: NodeID, _ facts: Facts) -> Bool {
        guard case .silent(let alone) = facts.nodes[node] else { return false }
        return alone >= patience(with: node, facts.settings)
    }
}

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

    /// The nodes that may have the only copy of a shard or of the recovery point, each with the reason.
    ///
    /// Only a node itself knows that the others have all its data, so a silent node stays for a while. Its silence counts
    /// only while another node answers, because the link between the sites may be at fault.
    func neededNodes(_ facts: Facts) -> [NodeID: String] {
        let risk = "may have the standby's only copy of a shard or of its recovery point"
        var reasons: [NodeID: String] = [:]
        for (node, presence) in facts.nodes {
            switch presence {
            case .answering(let report) where report.isNeeded:
                reasons[node] = "node \(node) \(risk), and stays until the other standby nodes run and have caught up"
            case .silent(let alone) where alone < patience(with: node, facts.settings):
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
    /// Each leader asks this for its own group, so the answer does not depend on who has taken an operator's command.
    static func neededSeats(
        among seats: [StandbyRoster.Seat],
        of group: GroupID,
        _ facts: Facts
    ) -> [StandbyRoster.Seat] {
        let reports = facts.nodes.values.compactMap { if case .answering(let report) = $0 { report } else { nil } }
        return seats.outgoing.filter { seat in
            let isEmptying = facts.emptying.contains(seat.node)
            let patience = isEmptying ? facts.settings.patienceNanoseconds : facts.settings.repairAfterNanoseconds
            if case .silent(let alone) = facts.nodes[seat.node], alone >= patience { return false }
            return reports.isEmpty
                || reports.compactMap(\.releasedReplicas).contains { $0[group]?.contains(seat.replica) != true }
        }
    }
}

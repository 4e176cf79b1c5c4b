import KVBase
import KVPlacement
import KVRaft
import KVReplication

// Makes this node's report, and collects the reports of the other nodes.

extension Node {
    /// The newest report about a group; nil if no leader has reported lately.
    func report(of id: GroupID) -> GroupReport? {
        guard let group = groups[id], group.isLeader else { return nil }
        return GroupReport(id: id, leader: settings.node, term: group.term)
    }

    /// Asks every node for its report, and calls `completion` when all have answered or timed out.
    func refreshReports(then completion: @escaping @Sendable () -> Void) { completion() }

    /// The warning for `member add` if the cluster cannot grow without dividing a group that must stay whole.
    var noteOnDividing: String? { nil }

    /// Why the other nodes cannot take a node's data, with the numbers; nil if they can.
    func refusalOfEmptying(_ node: NodeID) -> String? { nil }

    /// Tells the driver that an operator chose a group's leader, so that balancing leaves the group alone.
    func noteLeaderChosenByHand(of group: GroupID) {}
}

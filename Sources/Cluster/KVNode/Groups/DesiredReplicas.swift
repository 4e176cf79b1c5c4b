import KVBase
import KVController

/// Decides from one view of group 0 which replicas a node creates and deletes.
///
/// The view may be old. Numbers are never reused, so an old view keeps a replica too long but never deletes one too
/// early.
struct DesiredReplicas {
    let state: ControllerState
    let node: NodeID
    let incarnation: Incarnation

    /// The replicas that must run on the node, in the order of their groups.
    ///
    /// A founder votes from the start, so its group may need it even if it is already leaving.
    var replicas: [(group: GroupID, replica: ReplicaID)] {
        var found: [(group: GroupID, replica: ReplicaID)] = []
        for (group, placements) in state.groups {
            for (replica, placement) in placements where placement.node == node && placement.incarnation == incarnation
            {
                let isFounder = state.placement != nil && state.founders[group]?[replica] != nil
                if !placement.isLeaving || isFounder { found.append((group, replica)) }
            }
        }
        return found.ordered { $0 < $1 }
    }

    /// Whether group 0 once listed the replica and no longer does.
    ///
    /// The replica of group 0 ends only with its node.
    func isGone(_ replica: ReplicaID, of group: GroupID) -> Bool {
        group != .controller && state.isGone(replica, of: group)
    }
}

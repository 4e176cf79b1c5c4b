import KVBase
import KVController

/// Decides which replicas a node must create or delete, based on its copy of group 0's state.
///
/// That state may be stale. Replica ids are never reused, so a stale state can delay a deletion but cannot cause a
/// wrong one.
struct DesiredReplicas {
    let state: ControllerState
    let node: NodeID
    let incarnation: Incarnation

    /// The replicas that must run on the node, sorted by group.
    ///
    /// A replica that the group was created with is included even if it is already leaving. Such a replica is a voter
    /// from the start, so the group may need its vote.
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
    /// Always false for a replica of group 0, which exists as long as its node does.
    func isGone(_ replica: ReplicaID, of group: GroupID) -> Bool {
        group != .controller && state.isGone(replica, of: group)
    }
}

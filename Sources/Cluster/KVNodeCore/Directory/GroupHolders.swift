package import KVBase
import KVController

/// Lists the nodes that have a complete replica of each group, according to group 0's state.
///
/// A replica is *complete* unless it is being added or removed. An incomplete replica may be empty or may no longer
/// receive writes, so it does not answer reads as a follower.
package struct GroupHolders {
    /// Whether at least one data group is not fully replicated on every node.
    private(set) var isScattered = false
    private var own: [GroupID: ReplicaID] = [:]
    private var others: [GroupID: [NodeID]] = [:]

    /// Creates an empty list for a cluster without placement, in which every node has every group.
    init() {}

    init(_ state: ControllerState, seenFrom node: NodeID) {
        let zone = state.nodes[node]?.zone
        // Prefer the same zone, then the same site, and then the next higher node id, so that different nodes read from
        // different replicas.
        func distance(_ other: NodeID) -> (Int, UInt64) {
            let sameSite = state.isStandby(other) == state.isStandby(node)
            return (state.nodes[other]?.zone == zone ? 0 : sameSite ? 1 : 2, other.rawValue &- node.rawValue)
        }
        isScattered = state.nodes[node] == nil
        for (group, placements) in state.groups where group != .controller {
            let complete = placements.filter { !$0.value.isArriving && !$0.value.isLeaving }
            own[group] = complete.first { $0.value.node == node }?.key
            others[group] = complete.values.map(\.node).filter { $0 != node }.ordered { distance($0) < distance($1) }
            if complete.count < state.nodes.count { isScattered = true }
        }
    }

    /// Whether a replica on this node is complete.
    @inline(__always)
    func isComplete(_ replica: ReplicaID, of group: GroupID) -> Bool {
        !isScattered || group == .controller || own[group] == replica
    }

    /// The other nodes with a complete replica; nodes in this node's zone come first.
    package func others(of group: GroupID) -> [NodeID] { others[group] ?? [] }
}

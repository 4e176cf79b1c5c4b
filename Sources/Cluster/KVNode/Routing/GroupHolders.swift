import KVBase
import KVController

/// The complete replicas of each group, as one node derives them from group 0's state.
///
/// A replica is *complete* unless it is arriving or leaving. An arriving one may be empty, and a leaving one may no
/// longer receive writes, so neither answers reads as a follower.
struct GroupHolders {
    /// Whether some node lacks a complete replica of some data group.
    private(set) var isScattered = false
    private var own: [GroupID: ReplicaID] = [:]
    private var others: [GroupID: [NodeID]] = [:]

    /// The holders while placement is off.
    init() {}

    init(_ state: ControllerState, seenFrom node: NodeID) {
        let zone = state.nodes[node]?.zone
        // Each node starts with the ids after its own, so that the reads of different nodes are spread out.
        func distance(_ other: NodeID) -> (Int, UInt64) {
            (state.nodes[other]?.zone == zone ? 0 : 1, other.rawValue &- node.rawValue)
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

    /// The other nodes with a complete replica, those in this node's zone first.
    func others(of group: GroupID) -> [NodeID] { others[group] ?? [] }
}

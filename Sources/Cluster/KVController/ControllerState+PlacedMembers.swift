package import KVBase

// Assigns and removes replicas when nodes join or leave while placement is on.
//
// The placement driver makes the changes that require choosing a node. Group 0 makes all other changes itself. A
// cluster in which every node hosts every group therefore needs no driver.

extension ControllerState {
    /// Assigns the first replicas to a node that has just joined.
    mutating func placeNewcomer(_ id: NodeID, _ node: Node) {
        if let old = node.replaces, replica(of: .controller, on: old) != nil { return handReplicas(of: old, to: id) }
        nodes[id]?.replaces = nil
        let votesEverywhere = node.isVoter && !isStandby(id) && hasNoSpareNode
        place(.controller, on: id, isVoter: votesEverywhere)
        for group in dataGroups where !node.isVoter || (votesEverywhere && !isMovingShards(group)) {
            place(group, on: id, isVoter: node.isVoter)
        }
    }

    private mutating func handReplicas(of old: NodeID, to new: NodeID) {
        for group in groups.keys.ordered() {
            guard let (id, before) = replica(of: group, on: old) else { continue }
            markLeaving(id, of: group)
            // Replacements do not form chains: if B has not finished replacing A when C replaces B, then C replaces A.
            place(group, on: new, isVoter: before.isVoter, replacing: before.isArriving ? before.replaces ?? id : id)
        }
        if old != new { nodes[old]?.isLeaving = true }
    }

    /// Turns a promoted node's replicas into voters.
    ///
    /// If a group then has too many voters, the placement driver removes the extra ones.
    mutating func promoteReplicas(on id: NodeID) {
        guard !isStandby(id) else { return }
        for group in groups.keys where group != .controller || hasNoSpareNode {
            if let own = replica(of: group, on: id) { setVote(own.id, of: group, true) }
        }
    }

    /// Marks a node as leaving, and withdraws those of its data replicas that are learners or are still being added.
    ///
    /// A standby replica that is complete, or the group's last one, stays until the placement driver has replaced it.
    mutating func beginLeaving(_ id: NodeID) -> Outcome {
        let before = self
        if let old = nodes[id]?.replaces, old != id, let own = replica(of: .controller, on: id),
            let predecessor = own.placement.replaces, let kept = groups[.controller]?[predecessor],
            nodes[kept.node]?.incarnation == kept.incarnation
        {
            // The leaving node was meant to replace another node. Cancel the replacement, so that the other node stays.
            nodes[kept.node]?.isLeaving = false
            reverse(own.id, to: predecessor, of: .controller)
        }
        nodes[id]?.isLeaving = true
        nodes[id]?.replaces = nil
        guard !joinedVoters.isEmpty else {
            self = before
            return .refused("node \(id) is the last voter")
        }
        for group in dataGroups {
            guard let own = replica(of: group, on: id),
                own.placement.isArriving || (!own.placement.isVoter && !isStandby(id)),
                own.placement.replaces != nil || !isLastStandbyReplica(own.id, of: group)
            else { continue }
            _ = withdraw(own.id, of: group)
        }
        return .applied
    }

    /// Removes the replicas of departing nodes as soon as it is safe to do so; called after every state change.
    mutating func advanceDepartures() {
        let leaving = nodes.filter(\.value.isLeaving).keys.ordered()
        guard !leaving.isEmpty else { return }
        let staying = joinedVoters
        for id in leaving {
            let held = dataGroups.filter { placements(of: $0).contains { $0.node == id } }
            // If every remaining node already has a replica of the group, there is nowhere to move this replica, so
            // drop it. A refused drop is retried after the next state change.
            for group in held where staying.isSubset(of: voterNodes(of: group)) { _ = dropReplica(of: group, on: id) }
            // Likewise, nothing can replace a standby replica if no node stays in the standby.
            for group in held where !hasStayingStandby || !isStandby(id) { _ = dropStandbyReplica(of: group, on: id) }
            guard held.isEmpty, let own = replica(of: .controller, on: id) else { continue }
            let others = placements(of: .controller).count { $0.isVoter && !$0.isArriving && staying.contains($0.node) }
            if !own.placement.isVoter || others >= min(PlacementPolicy.replicasRange.lowerBound, staying.count) {
                markLeaving(own.id, of: .controller)
            }
        }
        forgetEmptyNodes()
    }

    /// Whether the standby has a node that is not being removed.
    package var hasStayingStandby: Bool { standbyNodes.contains { nodes[$0]?.isLeaving == false } }

    /// The members that have a replica of group 0, may vote, and are not leaving.
    package var joinedVoters: Set<NodeID> { Set(voters).intersection(nodes(of: .controller)) }

    /// Whether the number of voting nodes is at most the replication factor, so that every group needs all of them.
    private var hasNoSpareNode: Bool { voters.count <= placement?.replicas ?? .max }
}

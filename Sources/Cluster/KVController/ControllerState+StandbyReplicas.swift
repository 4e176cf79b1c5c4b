import KVBase

// Changes the standby replicas of a data group. See docs/design/standby.md.
//
//     standbyAdded ───▶ arriving ─▶ replicasConfirmed as ready, once it has caught up
//     standbyDropped ─▶ leaving ──▶ replicasConfirmed as gone, unless it is taken back first
//     replicaVoteChanged ─▶ the replica keeps its data, and gains or loses its vote
//
// Only a change of vote is a change of the group's voters. The other two commands wait for nothing and delay nothing.

extension ControllerState {
    mutating func addStandbyReplica(of group: GroupID, on id: NodeID) -> Outcome {
        if let reason = refusalOfDataGroup(group) { return .refused(reason) }
        guard let node = nodes[id], isStandby(id) else { return .refused("node \(id) is not in a standby zone") }
        if let own = replica(of: group, on: id) {
            return own.placement.isVoter ? .refused("group \(group) still has a voter on node \(id)") : .unchanged
        }
        guard node.incarnation != nil, !node.isLeaving, !node.isDraining else {
            return .refused("node \(id) has not joined yet, or is being drained or removed")
        }
        // A dropped replica waits for its successor, so it is still there if that fails. It may be the only good copy.
        if let dropped = returnableStandbyReplicas(of: group).last(where: { $1.node == id }) {
            cancelRemoval(of: dropped.id, in: group)
            return .applied
        }
        if let reason = refusalWhileChanging(group, counts: { $0.node == id }) ?? refusalOfFurtherReplica(group) {
            return .refused(reason)
        }
        place(group, on: id, isVoter: false)
        return .applied
    }

    mutating func dropStandbyReplica(of group: GroupID, on id: NodeID) -> Outcome {
        if let reason = refusalOfDataGroup(group) { return .refused(reason) }
        guard let own = replica(of: group, on: id) else { return .unchanged }
        guard isStandbyPlacement(own.placement) else {
            return .refused("the replica of group \(group) on node \(id) is not a standby replica")
        }
        guard nodes[id]?.isVoter == true || nodes[id]?.isLeaving == true else {
            return .refused("node \(id) is a learner, which holds every group")
        }
        markLeaving(own.id, of: group)
        takeBackStandbyReplicas(of: group, after: own.id)
        return .applied
    }

    /// Takes back the dropped standby replicas if the last one that stayed is leaving too, so that the group keeps a copy.
    mutating func takeBackStandbyReplicas(of group: GroupID, after last: ReplicaID) {
        let all = standbyReplicas(of: group)
        guard hasStayingStandby, all.allSatisfy(\.placement.isLeaving), all.contains(where: { $0.id == last }) else {
            return
        }
        for (id, _) in returnableStandbyReplicas(of: group) where id != last { cancelRemoval(of: id, in: group) }
    }

    /// Whether a replica is the group's only standby replica that stays, and another node could get the group.
    ///
    /// It may be complete although it is arriving, because a replica that is taken back arrives anew.
    func isLastStandbyReplica(_ replica: ReplicaID, of group: GroupID) -> Bool {
        featureLevel >= FeatureLevel.commonCuts && hasStayingStandby
            && standbyReplicas(of: group).filter { !$0.placement.isLeaving }.map(\.id) == [replica]
    }

    /// The dropped standby replicas whose data is still good.
    private func returnableStandbyReplicas(of group: GroupID) -> [(id: ReplicaID, placement: Placement)] {
        guard featureLevel >= FeatureLevel.commonCuts else { return [] }
        return standbyReplicas(of: group).filter { id, own in
            own.isLeaving && own.incarnation == nodes[own.node]?.incarnation && !hasGivenUp(id, of: group)
        }
    }

    mutating func promoteReplica(of group: GroupID, on id: NodeID) -> Outcome {
        if let reason = refusalOfDataGroup(group) ?? refusalOfTarget(id) { return .refused(reason) }
        guard let own = replica(of: group, on: id) else {
            return .refused("group \(group) has no replica on node \(id)")
        }
        guard !own.placement.isVoter else { return .unchanged }
        if let reason = refusalWhileChanging(group, counts: \.mayVote) ?? refusalWhileShardsMove(group) {
            return .refused(reason)
        }
        setVote(own.id, of: group, true)
        groups[group]?[own.id]?.replaces = nil
        return .applied
    }

    mutating func demoteReplica(of group: GroupID, on id: NodeID) -> Outcome {
        if let reason = refusalOfDataGroup(group) { return .refused(reason) }
        guard isStandby(id) else { return .refused("node \(id) is not in a standby zone") }
        guard let own = replica(of: group, on: id) else { return .refused(absence(of: group, on: id)) }
        guard own.placement.isVoter else { return .unchanged }
        if let reason = refusalOfLosingVoter(of: group, on: id) { return .refused(reason) }
        takeVote(from: own.id, of: group)
        return .applied
    }

    mutating func takeVote(from replica: ReplicaID, of group: GroupID) {
        setVote(replica, of: group, false)
        groups[group]?[replica]?.isLosingVote = true
        groups[group]?[replica]?.replaces = nil
    }
}

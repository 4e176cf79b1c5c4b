import KVBase

// Changes the standby replicas of a data group. See docs/design/standby.md.
//
//     standbyAdded ───▶ arriving ─▶ replicasConfirmed as ready, once it has caught up
//     standbyDropped ─▶ leaving ──▶ replicasConfirmed as gone, unless standbyAdded takes it back first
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
        let dropped = standbyReplicas(of: group).last { $1.node == id && $1.incarnation == node.incarnation }
        if let dropped, !hasGivenUp(dropped.id, of: group), featureLevel >= FeatureLevel.commonCuts {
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
        return .applied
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

package import KVBase

// Changes the replicas of one group while placement is on.
//
//     replicaAdded ───▶ arriving ─▶ replicasConfirmed as ready
//     replicaDropped ─▶ leaving ──▶ replicasConfirmed as gone: the node may delete it
//     replicaMoved ───▶ both; the old replica stays in the configuration until the new one votes
//
// No voter arrives or leaves while a shard moves from or to the group.

extension ControllerState {
    /// Why a node cannot take another voting replica; nil if it can.
    package func refusalOfTarget(_ id: NodeID) -> String? {
        guard let node = nodes[id] else {
            return "node \(id) is not a member; members are \(Self.list(nodes.keys.ordered()))"
        }
        if node.isLeaving { return "node \(id) is leaving the cluster: choose another node" }
        if node.isDraining { return "node \(id) is being drained: run 'kvctl member drain \(id) --cancel' first" }
        if isStandby(id) { return "node \(id) is in the standby zone \(node.zone), which has no voters" }
        if !node.isVoter { return "node \(id) is a learner: run 'kvctl member promote \(id)' first" }
        return node.incarnation == nil ? "node \(id) has not joined yet: start it first" : nil
    }

    // MARK: Orders

    mutating func moveReplica(of group: GroupID, from source: NodeID, to target: NodeID) -> Outcome {
        if let reason = refusalOfDataGroup(group) { return .refused(reason) }
        if let replaced = replica(of: group, on: target)?.placement.replaces, groups[group]?[replaced]?.node == source {
            return .unchanged
        }
        if let reason = refusalOfArrival(group, on: target) { return .refused(reason) }
        guard let old = replica(of: group, on: source), old.placement.isVoter else {
            return .refused(absence(of: group, on: source))
        }
        place(group, on: target, isVoter: true, replacing: old.id)
        markLeaving(old.id, of: group)
        return .applied
    }

    mutating func addReplica(of group: GroupID, on target: NodeID) -> Outcome {
        if let reason = refusalOfDataGroup(group) { return .refused(reason) }
        if replica(of: group, on: target)?.placement.isVoter == true { return .unchanged }
        if let reason = refusalOfArrival(group, on: target) { return .refused(reason) }
        place(group, on: target, isVoter: true)
        return .applied
    }

    mutating func dropReplica(of group: GroupID, on node: NodeID) -> Outcome {
        if let reason = refusalOfDataGroup(group) { return .refused(reason) }
        guard let old = replica(of: group, on: node), old.placement.isVoter else {
            let isLeaving = placements(of: group).contains { $0.node == node && $0.isLeaving }
            return isLeaving ? .unchanged : .refused(absence(of: group, on: node))
        }
        if let reason = refusalOfLosingVoter(of: group, on: node) { return .refused(reason) }
        markLeaving(old.id, of: group)
        return .applied
    }

    mutating func cancelArrival(of group: GroupID, on node: NodeID) -> Outcome {
        if let reason = refusalOfDataGroup(group) { return .refused(reason) }
        guard let new = replica(of: group, on: node) else { return .unchanged }
        guard new.placement.isArriving, new.placement.isVoter else {
            return .refused("no voting replica of group \(group) is arriving on node \(node)")
        }
        if let old = nodes[node]?.replaces {
            return .refused("node \(node) is replacing node \(old); to cancel that, run 'kvctl member remove \(node)'")
        }
        return withdraw(new.id, of: group) ? .applied : .refused("node \(node) is the last voter of group \(group)")
    }

    mutating func changeVote(of node: NodeID, _ isVoter: Bool) -> Outcome {
        guard let own = replica(of: .controller, on: node) else {
            return .refused("node \(node) has no replica of group 0: it has not joined, or is leaving")
        }
        guard own.placement.isVoter != isVoter else { return .unchanged }
        if isVoter {
            if isStandby(node), let reason = refusalOfTarget(node) { return .refused(reason) }
            guard nodes[node]?.isVoter == true, nodes[node]?.isLeaving == false else {
                return .refused("node \(node) cannot vote in group 0: it is a learner, or is leaving")
            }
        } else {
            guard voterNodes(of: .controller).count > 1 else { return .refused("node \(node) is the last voter") }
            // Wait for pending promotions before demoting, so that swapping two voters never reduces the number of
            // voters.
            if !own.placement.isArriving, let reason = refusalWhileVoterArrives(.controller) { return .refused(reason) }
        }
        setVote(own.id, of: .controller, isVoter)
        return .applied
    }

    // MARK: Facts

    mutating func confirm(
        ready: [ControllerCommand.Replica],
        gone: [ControllerCommand.Replica],
        reversals seen: UInt64
    ) -> Outcome {
        guard seen == reversals else { return .unchanged }
        return [markReady(ready), forget(gone)].contains(.applied) ? .applied : .unchanged
    }

    private mutating func markReady(_ replicas: [ControllerCommand.Replica]) -> Outcome {
        let arrived = replicas.filter { groups[$0.group]?[$0.replica]?.isArriving == true }
        for ready in arrived {
            groups[ready.group]?[ready.replica]?.isArriving = false
            groups[ready.group]?[ready.replica]?.isLosingVote = false
        }
        return arrived.isEmpty ? .unchanged : .applied
    }

    // MARK: Helpers

    mutating func takeReplicaID() -> ReplicaID {
        defer { nextReplica += 1 }
        return ReplicaID(nextReplica)
    }

    mutating func place(_ group: GroupID, on node: NodeID, isVoter: Bool, replacing old: ReplicaID? = nil) {
        var new = Placement(node: node, incarnation: nodes[node]?.incarnation, isVoter: isVoter)
        new.isArriving = true
        new.replaces = old
        let id = takeReplicaID()
        groups[group]?[id] = new
    }

    mutating func markLeaving(_ replica: ReplicaID, of group: GroupID) {
        groups[group]?[replica]?.isLeaving = true
        groups[group]?[replica]?.isArriving = false
        groups[group]?[replica]?.replaces = nil
    }

    mutating func setVote(_ replica: ReplicaID, of group: GroupID, _ isVoter: Bool) {
        groups[group]?[replica]?.isVoter = isVoter
        groups[group]?[replica]?.isArriving = true
        reversals &+= 1
    }

    /// Cancels the addition of a replica; returns false if no voter would remain.
    ///
    /// If the new replica was meant to replace an old one, the old replica is kept if possible.
    mutating func withdraw(_ id: ReplicaID, of group: GroupID) -> Bool {
        guard let new = groups[group]?[id] else { return false }
        if let oldID = new.replaces, let old = groups[group]?[oldID], nodes[old.node]?.incarnation == old.incarnation,
            replica(of: .controller, on: old.node) != nil
        {
            reverse(id, to: oldID, of: group)
            return true
        }
        guard voterNodes(of: group).contains(where: { $0 != new.node }) else { return false }
        markLeaving(id, of: group)
        if group != .controller { takeBackStandbyReplicas(of: group, after: id) }
        return true
    }

    /// Undoes a replica move by starting a move in the opposite direction.
    ///
    /// The original move cannot simply be cancelled, because the group may already have completed it.
    mutating func reverse(_ new: ReplicaID, to old: ReplicaID, of group: GroupID) {
        markLeaving(new, of: group)
        cancelRemoval(of: old, in: group)
        groups[group]?[old]?.replaces = new
    }

    /// The replica arrives anew, because its group may already have removed it.
    mutating func cancelRemoval(of replica: ReplicaID, in group: GroupID) {
        groups[group]?[replica]?.isLeaving = false
        groups[group]?[replica]?.isArriving = true
        reversals &+= 1
    }

    /// Why a data group cannot do without its voter on a node; nil if it can.
    func refusalOfLosingVoter(of group: GroupID, on node: NodeID) -> String? {
        if let reason = refusalWhileShardsMove(group) ?? refusalWhileVoterArrives(group) { return reason }
        let voters = voterNodes(of: group)
        let cannotMove = nodes[node]?.isLeaving == true || (isStandby(node) && joinedVoters.isSubset(of: voters))
        let (remaining, needed) = (voters.count - 1, cannotMove ? 1 : placement?.replicas ?? 1)
        return remaining >= needed
            ? nil : "group \(group) would keep \(remaining) replicas but needs \(needed): move the replica instead"
    }

    private func refusalWhileVoterArrives(_ group: GroupID) -> String? {
        refusalWhileChanging(group) { $0.isVoter && $0.isArriving }
    }

    private func refusalOfArrival(_ group: GroupID, on target: NodeID) -> String? {
        if let reason = refusalOfTarget(target) { return reason }
        if let reason = refusalWhileChanging(group, counts: { $0.mayVote || $0.node == target }) { return reason }
        guard replica(of: group, on: target) == nil else {
            return "group \(group) already has a replica on node \(target): choose another node"
        }
        return refusalOfFurtherReplica(group) ?? refusalWhileShardsMove(group)
    }

    func refusalOfFurtherReplica(_ group: GroupID) -> String? {
        placements(of: group).count < ControllerFormat.replicasMax
            ? nil : "group \(group) has \(ControllerFormat.replicasMax) replicas, which is the limit"
    }

    func absence(of group: GroupID, on node: NodeID) -> String {
        "group \(group) has no voting replica on node \(node); its nodes are \(Self.list(voterNodes(of: group)))"
    }
}

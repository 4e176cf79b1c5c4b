package import KVBase

// The desired membership. Administrators set it here, and each group's leader reconciles its group with it.
//
//     nodeAdded ─▶ nodeAnnounced ─▶ placed: a replica in each group, with a new id
//     nodeRemoved ─▶ its replicas leave ─▶ replicasGone ─▶ forgotten; that incarnation is refused forever
//     nodeReplaced ─▶ nodeAnnounced ─▶ placed; the old replicas leave as the new ones become voters
//
// If placement is on, ControllerState+PlacedMembers decides which replicas a node gets and when they leave.

extension ControllerState {
    /// Whether this incarnation of a node was removed from the cluster.
    package func isRemoved(_ node: NodeID, _ incarnation: Incarnation) -> Bool {
        removed[node]?.contains(incarnation) == true
    }

    /// The replicas assigned to this incarnation of a node; nil if it has none yet.
    package func replicas(of node: NodeID, _ incarnation: Incarnation) -> [GroupID: ReplicaID]? {
        var found: [GroupID: ReplicaID] = [:]
        for (group, replicas) in groups {
            for (replica, placement) in replicas
            where placement.node == node && placement.incarnation == incarnation && !placement.isLeaving {
                found[group] = replica
            }
        }
        return found.isEmpty ? nil : found
    }

    /// The nodes that vote in the desired membership; the nodes of the standby do not.
    package var voters: [NodeID] {
        nodes.filter { $0.value.isVoter && !$0.value.isLeaving && !isStandby($0.key) }.keys.ordered()
    }

    var refusalWhileMembersChange: String? {
        let changing = nodes.filter { $0.value.incarnation == nil || $0.value.isLeaving || $0.value.replaces != nil }
        return changing.keys.min().map { "the change of node \($0) is under way; wait until it has finished" }
    }

    // MARK: Commands

    mutating func add(_ id: NodeID, _ isVoter: Bool, _ addresses: [String: String]) -> Outcome {
        guard cluster != nil else { return .refused("the cluster is not initialized yet") }
        if let known = nodes[id] {
            let isSame = known.isVoter == isVoter && known.addresses["peer"] == addresses["peer"] && !known.isLeaving
            return isSame ? .unchanged : .refused("node \(id) is already a member")
        }
        if let reason = fullness { return .refused(reason) }
        var node = Node(addresses: addresses)
        node.isVoter = isVoter
        nodes[id] = node
        return .applied
    }

    mutating func promote(_ id: NodeID) -> Outcome {
        guard let node = nodes[id], !node.isLeaving else { return .refused("node \(id) is not a member") }
        guard !node.isVoter else { return .unchanged }
        if let reason = refusalWhileShardsMove(on: id) { return .refused(reason) }
        nodes[id]?.isVoter = true
        guard placement == nil else {
            promoteReplicas(on: id)
            return .applied
        }
        for (group, replicas) in groups {
            for (replica, placement) in replicas where placement.node == id { groups[group]?[replica]?.isVoter = true }
        }
        return .applied
    }

    mutating func remove(_ id: NodeID) -> Outcome {
        guard let node = nodes[id] else { return .refused("node \(id) is not a member") }
        guard !node.isLeaving else { return .unchanged }
        guard placement == nil else { return beginLeaving(id) }
        let before = self
        keepReplaced(by: id)
        guard voters.contains(where: { $0 != id }) else {
            self = before
            return .refused("node \(id) is the last voter")
        }
        leave(id)
        return .applied
    }

    mutating func replace(_ old: NodeID, by new: NodeID, _ addresses: [String: String]) -> Outcome {
        guard let known = nodes[old] else { return .refused("node \(old) is not a member") }
        // A repeated replace command normally has no effect. The exception is a node that has already rejoined with its
        // old id: the command then replaces that node once more.
        if let present = nodes[new], present.replaces == old, new != old || present.incarnation == nil {
            return .unchanged
        }
        guard !known.isLeaving else { return .refused("node \(old) is already leaving") }
        guard new == old || nodes[new] == nil else { return .refused("node \(new) is already a member") }
        if let reason = fullness ?? refusalWhileShardsMove(on: old) { return .refused(reason) }
        guard !isStandby(old) || !hasVote(old) else {
            return .refused("node \(old) still has voters, which are moving to the main site; wait, or remove the node")
        }
        var node = Node(addresses: addresses)
        node.isVoter = known.isVoter
        node.replaces = old
        if new == old {
            guard let incarnation = known.incarnation else {
                return .refused(
                    "node \(old) has not reported its incarnation yet: remove it, then add it"
                )
            }
            refuseForEver(old, incarnation)
            // The lost replicas must keep their role until the new host has told its zone.
            if !zoneRoles.standby.isEmpty { node.zone = known.zone }
        }
        nodes[new] = node
        return .applied
    }

    /// Removes the records of replicas that have left their groups.
    ///
    /// If a departing node has no replicas left, the node's record is removed too.
    mutating func forget(_ replicas: [ControllerCommand.Replica]) -> Outcome {
        var isChanged = false
        for gone in replicas where groups[gone.group]?[gone.replica]?.isLeaving == true {
            groups[gone.group]?[gone.replica] = nil
            for (replica, placement) in groups[gone.group] ?? [:] where placement.replaces == gone.replica {
                groups[gone.group]?[replica]?.replaces = nil
            }
            isChanged = true
        }
        forgetEmptyNodes()
        return isChanged ? .applied : .unchanged
    }

    // MARK: Helpers

    /// Records a node's incarnation, and assigns replicas to the node if it has none yet.
    mutating func settle(_ id: NodeID, _ incarnation: Incarnation) {
        var hasReplica = false
        for (group, replicas) in groups {
            for (replica, placement) in replicas where placement.node == id && placement.incarnation == nil {
                groups[group]?[replica]?.incarnation = incarnation
                hasReplica = true
            }
        }
        guard !hasReplica, let node = nodes[id], !node.isLeaving else { return }
        guard placement == nil else { return placeNewcomer(id, node) }
        let number = takeReplicaID()
        for group in groups.keys {
            var placement = Placement(node: id, incarnation: incarnation, isVoter: node.isVoter)
            if let old = node.replaces {
                let before = groups[group]?.first { $0.value.node == old && !$0.value.isLeaving }
                if let before {
                    // The lost replica may itself have been an unfinished replacement. In that case, the new replica
                    // takes over the job of replacing the original.
                    placement.replaces = before.value.replaces ?? before.key
                    groups[group]?[before.key]?.replaces = nil
                    groups[group]?[before.key]?.isLeaving = true
                }
            }
            groups[group]?[number] = placement
        }
        if let old = node.replaces, old != id { nodes[old]?.isLeaving = true }
    }

    /// Why the cluster cannot take another node; nil if it can.
    private var fullness: String? {
        // Reserve room to record the removal of every current node.
        guard removed.count + nodes.count < ControllerFormat.removedNodesMax else {
            return "\(removed.count) node ids have been retired, which is the limit: reuse one of them"
        }
        let most = groups.values.map(\.count).max() ?? 0
        // Each node that has yet to announce itself will add a replica to group 0.
        let awaited = nodes.values.count { $0.incarnation == nil }
        let replicasMax =
            placement == nil ? ControllerFormat.unplacedReplicasMax : ControllerFormat.replicasMax - awaited
        return most < replicasMax && nodes.count < ControllerFormat.nodesMax
            ? nil
            : "the cluster is at its size limit, with \(nodes.count) nodes and \(most) replicas in one group: remove a node first"
    }

    private mutating func refuseForEver(_ id: NodeID, _ incarnation: Incarnation) {
        guard !isRemoved(id, incarnation) else { return }
        removed[id] = (removed[id] ?? []).suffix(ControllerFormat.removedMax - 1) + [incarnation]
    }

    /// Cancels the departure of the old node that node `id` was meant to replace.
    ///
    /// Does nothing if the old node has already left one of its groups.
    private mutating func keepReplaced(by id: NodeID) {
        guard let old = nodes[id]?.replaces, old != id, nodes[old]?.isLeaving == true else { return }
        var kept: [GroupID: ReplicaID] = [:]
        for (group, replicas) in groups {
            guard let replaced = replicas.values.first(where: { $0.node == id })?.replaces,
                replicas[replaced]?.node == old
            else { return }
            kept[group] = replaced
        }
        nodes[old]?.isLeaving = false
        for (group, replica) in kept { groups[group]?[replica]?.isLeaving = false }
    }

    private mutating func leave(_ id: NodeID) {
        nodes[id]?.isLeaving = true
        for (group, replicas) in groups {
            for (replica, placement) in replicas where placement.node == id {
                groups[group]?[replica]?.isLeaving = true
                groups[group]?[replica]?.replaces = nil
            }
        }
        forgetEmptyNodes()
    }

    mutating func forgetEmptyNodes() {
        let placed = Set(groups.values.flatMap { $0.values.map(\.node) })
        for (id, node) in nodes where node.isLeaving && !placed.contains(id) {
            nodes[id] = nil
            if let incarnation = node.incarnation { refuseForEver(id, incarnation) }
        }
        // A replacement is complete once the old node has no replicas left.
        for (id, node) in nodes where node.incarnation != nil {
            guard let old = node.replaces else { continue }
            let isOver = !groups.values.contains { replicas in
                replicas.values.contains { $0.node == old && $0.isLeaving }
            }
            if isOver { nodes[id]?.replaces = nil }
        }
    }
}

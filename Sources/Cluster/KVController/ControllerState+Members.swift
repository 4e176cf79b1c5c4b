package import KVBase

// Who belongs to the cluster: an aim that administrators set here and that the leaders of the groups pursue.
//
//     nodeAdded ─▶ nodeAnnounced ─▶ placed: a replica in each group, under an id that nobody had
//     nodeRemoved ─▶ its replicas leave ─▶ replicasGone ─▶ forgotten; that life of the node is refused for ever
//     nodeReplaced ─▶ nodeAnnounced ─▶ placed; the old one's replicas leave in the step that makes the new ones voters
//
// If placement is on, ControllerState+PlacedMembers decides which replicas a node gets and when they leave.

extension ControllerState {
    /// Whether this life of a node was a member and is none any more.
    package func isRemoved(_ node: NodeID, _ incarnation: Incarnation) -> Bool {
        removed[node]?.contains(incarnation) == true
    }

    /// The replicas that this life of a node is to host, or nil where it is not placed.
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

    /// The nodes that are to vote, as far as the aim goes.
    package var voters: [NodeID] {
        nodes.filter { $0.value.isVoter && !$0.value.isLeaving }.keys.ordered()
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
        // A life that has come and is replaced again is lost as well: whoever orders it has looked.
        if let present = nodes[new], present.replaces == old, new != old || present.incarnation == nil {
            return .unchanged
        }
        guard !known.isLeaving else { return .refused("node \(old) is already leaving") }
        guard new == old || nodes[new] == nil else { return .refused("node \(new) is already a member") }
        if let reason = fullness ?? refusalWhileShardsMove(on: old) { return .refused(reason) }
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
        }
        nodes[new] = node
        return .applied
    }

    /// Reports replicas that left; a node without any that was to leave is forgotten.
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

    /// A node is known by its life now: where it has no place yet it gets one in every group.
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
                    // Lost before it could take the place of another, it leaves that to this one.
                    placement.replaces = before.value.replaces ?? before.key
                    groups[group]?[before.key]?.replaces = nil
                    groups[group]?[before.key]?.isLeaving = true
                }
            }
            groups[group]?[number] = placement
        }
        if let old = node.replaces, old != id { nodes[old]?.isLeaving = true }
    }

    /// Why no node more fits; nil where one does.
    private var fullness: String? {
        // Each of the nodes that are there may be removed one day.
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

    /// Who was to leave for a node that goes itself stays after all, unless it has left a group already.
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
        // A replacement is over when nothing of the old one is left.
        for (id, node) in nodes where node.incarnation != nil {
            guard let old = node.replaces else { continue }
            let isOver = !groups.values.contains { replicas in
                replicas.values.contains { $0.node == old && $0.isLeaving }
            }
            if isOver { nodes[id]?.replaces = nil }
        }
    }
}

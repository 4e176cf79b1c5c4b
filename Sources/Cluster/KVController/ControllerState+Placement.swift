package import KVBase

// This extension looks up the nodes of each group, and applies the commands that control the placement driver. See
// docs/design/placement.md.

extension ControllerState {
    /// The nodes that should hold a group, in ascending order.
    ///
    /// The list includes replicas that are being added, and excludes replicas that are being removed.
    package func nodes(of group: GroupID) -> [NodeID] {
        placements(of: group).filter { !$0.isLeaving }.map(\.node).ordered()
    }

    /// The nodes that should vote in a group, in ascending order.
    ///
    /// The list includes replicas that are being added, and excludes replicas that are being removed.
    package func voterNodes(of group: GroupID) -> [NodeID] {
        placements(of: group).filter { $0.isVoter && !$0.isLeaving }.map(\.node).ordered()
    }

    /// A group's replica on a node, unless the replica is leaving.
    package func replica(of group: GroupID, on node: NodeID) -> (id: ReplicaID, placement: Placement)? {
        groups[group]?.first { $0.value.node == node && !$0.value.isLeaving }.map { ($0.key, $0.value) }
    }

    /// Whether a replica was permanently removed, so that its node may delete it.
    ///
    /// An outdated state may wrongly return false. It never wrongly returns true, because replica ids are not reused.
    package func isGone(_ replica: ReplicaID, of group: GroupID) -> Bool {
        placement != nil && group < nextGroup && replica.rawValue < nextReplica && groups[group]?[replica] == nil
    }

    /// Whether a replica of a group is arriving or leaving.
    package func isChanging(_ group: GroupID) -> Bool {
        placements(of: group).contains { $0.isArriving || $0.isLeaving }
    }

    /// Partitions the data groups into sets that share the same nodes; the sets are ordered by their lowest group id.
    package var groupsByNodes: [Set<GroupID>] {
        Dictionary(grouping: dataGroups) { mainNodes(of: $0) }.values.ordered { $0[0] < $1[0] }.map { Set($0) }
    }

    /// Returns the reason why shards cannot move between two groups, or nil if the groups are co-located.
    ///
    /// Standby replicas do not count, so that an unreachable standby stops no move. If the shard is not on the node of
    /// the target's standby replica, that replica takes a snapshot.
    package func refusalOfColocation(_ one: GroupID, _ other: GroupID) -> String? {
        let (own, others) = (mainNodes(of: one), mainNodes(of: other))
        guard own == others else {
            return "group \(one) is on nodes \(Self.list(own)) and group \(other) is on nodes \(Self.list(others)),"
                + " but shards move only between groups on the same nodes: use 'kvctl group move' first,"
                + " or 'kvctl group add --like \(one)'"
        }
        if let reason = refusalWhileMainReplicasChange(one) ?? refusalWhileMainReplicasChange(other) { return reason }
        // A pending node replacement would change both groups as soon as the new host announces itself.
        let replaced = nodes.values.filter { $0.incarnation == nil }.compactMap(\.replaces).filter(own.contains).min()
        return replaced.map { "node \($0) is being replaced; wait until that has finished" }
    }

    /// Why group 0 would refuse a command now; nil if it would accept it.
    package func refusal(of command: ControllerCommand) -> String? {
        var copy = self
        if case .refused(let reason) = copy.apply(command) { return reason }
        return nil
    }

    func placements(of group: GroupID) -> some Collection<Placement> { (groups[group] ?? [:]).values }

    static func list(_ nodes: [NodeID]) -> String { nodes.map(\.description).joined(separator: ", ") }

    // MARK: Shared refusals

    func refusalOfDataGroup(_ group: GroupID) -> String? {
        if group == .controller { return "group 0 has a replica on every node; name a group for shards" }
        return groups[group] == nil ? "there is no group \(group); see 'kvctl group list'" : nil
    }

    /// Returns an error message if a replica that matches the predicate is arriving or leaving; otherwise nil.
    func refusalWhileChanging(_ group: GroupID, counts: (Placement) -> Bool) -> String? {
        let counted = placements(of: group).filter(counts)
        if let node = counted.filter(\.isArriving).map(\.node).min() {
            return "group \(group) is still getting a replica on node \(node); wait until that has finished"
        }
        return counted.filter(\.isLeaving).map(\.node).min().map {
            "group \(group) is still leaving node \($0); wait until that has finished"
        }
    }

    func refusalWhileMainReplicasChange(_ group: GroupID) -> String? {
        refusalWhileChanging(group) { !isStandbyPlacement($0) }
    }

    // MARK: Commands

    mutating func turnPlacementOn(replicas: Int) -> Outcome {
        guard featureLevel >= PlacementPolicy.featureLevel else {
            return .refused(
                "placement requires feature level 3, and the cluster has \(featureLevel): upgrade all nodes"
            )
        }
        guard PlacementPolicy.replicasRange.contains(replicas) else {
            return .refused("a group cannot have \(replicas) replicas: choose 3 or 5")
        }
        guard placement == nil else { return changePolicy { $0.replicas = replicas } }
        if let reason = refusalWhileMembersChange { return .refused(reason) }
        if let shard = moves.keys.min() { return .refused("shard \(shard) is moving; wait until that has finished") }
        placement = PlacementPolicy(replicas: replicas)
        // Treat all earlier moves as unsettled: without placement, group 0 did not record whether the target stored the
        // shard.
        unsettledShards = Set(arrivals.keys)
        manualGroups = Set(founders.keys)
        return .applied
    }

    mutating func changePolicy(_ change: (inout PlacementPolicy) -> Void) -> Outcome {
        guard var policy = placement else { return .unchanged }
        change(&policy)
        guard policy != placement else { return .unchanged }
        placement = policy
        return .applied
    }

    mutating func setZone(of id: NodeID, _ zone: String) -> Outcome {
        guard let node = nodes[id] else { return .refused("node \(id) is not a member") }
        guard zone.utf8.count <= ControllerFormat.textBytesMax else {
            return .refused("the zone of node \(id) is longer than \(ControllerFormat.textBytesMax) bytes: shorten it")
        }
        guard node.zone != zone else { return .unchanged }
        var next = self
        next.nodes[id]?.zone = zone
        if let reason = refusalOfZoneChange(of: id, resultingIn: next) { return .refused(reason) }
        next.stopVotesInStandby(since: self)
        self = next
        return .applied
    }

    mutating func setDraining(_ id: NodeID, _ isDraining: Bool) -> Outcome {
        guard let node = nodes[id] else { return .refused("node \(id) is not a member") }
        guard !node.isLeaving else { return .refused("node \(id) is already leaving") }
        guard node.isVoter || !isDraining else {
            return .refused("node \(id) is a learner, which holds every group: remove it instead")
        }
        nodes[id]?.isDraining = isDraining
        return node.isDraining == isDraining ? .unchanged : .applied
    }

    mutating func setPinned(_ group: GroupID, _ isPinned: Bool) -> Outcome {
        if let reason = refusalOfDataGroup(group) { return .refused(reason) }
        guard pinnedGroups.contains(group) != isPinned else { return .unchanged }
        pinnedGroups.formSymmetricDifference([group])
        return .applied
    }

    mutating func noteMultiSlotUse(of group: GroupID, at milliseconds: UInt64) -> Outcome {
        if let reason = refusalOfDataGroup(group) { return .refused(reason) }
        guard milliseconds > lastMultiSlotUse[group] ?? 0 else { return .unchanged }
        lastMultiSlotUse[group] = milliseconds
        return .applied
    }
}

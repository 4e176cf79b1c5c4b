package import KVBase

// Adds and removes groups. A new group starts empty, on the nodes of an existing one.

extension ControllerState {
    /// The groups that can own shards, ascending.
    package var dataGroups: [GroupID] { groups.keys.filter { $0 != .controller }.ordered() }

    /// Whether there are several data groups, so that shards may move.
    package var hasFurtherGroups: Bool { groups.count > 2 }

    /// The id of the next group; no id is used twice.
    package var nextGroup: GroupID { GroupID(max(groups.keys.max() ?? .controller, highestRemovedGroup).rawValue &+ 1) }

    /// Why no group can be added now; nil if one can.
    package var refusalOfGroup: String? {
        guard let shardMap else { return "the cluster is not initialized yet" }
        guard groups.count - 1 < shardMap.shardCount, groups.count < ControllerFormat.groupsMax else {
            return "cannot add a group: there are already \(dataGroups.count) groups for \(shardMap.shardCount) shards"
        }
        return placement == nil ? refusalWhileMembersChange : nil
    }

    // MARK: Commands

    /// Adds a group on the same nodes as the first data group; if placement is off, that means all nodes.
    mutating func add(_ group: GroupID, _ plantedBugs: PlantedBugs) -> Outcome {
        if groups[group] != nil, group.rawValue > 1 { return .unchanged }
        if placement != nil, let model = dataGroups.first {
            return add(group, like: model, isManual: true, plantedBugs)
        }
        if let reason = refusalOfGroup ?? refusalOfNumber(group) { return .refused(reason) }
        let placements = (groups[.controller] ?? [:]).filter { !$0.value.isLeaving }
        guard !placements.isEmpty else { return .refused("group 0 has no replicas") }
        found(group, placements)
        return .applied
    }

    mutating func add(_ group: GroupID, like model: GroupID, isManual: Bool, _ plantedBugs: PlantedBugs) -> Outcome {
        if let reason = refusalOfDataGroup(model) { return .refused(reason) }
        if group != model, founders[group] != nil, nodes(of: group) == nodes(of: model) { return .unchanged }
        if let reason = refusalOfGroup ?? refusalOfNumber(group) ?? refusalWhileMainReplicasChange(model) {
            return .refused(reason)
        }
        var placements: [ReplicaID: Placement] = [:]
        // The standby replicas keep their order, because the placement driver retains the newest one.
        func rank(_ id: ReplicaID, _ placement: Placement) -> (UInt64, NodeID) {
            (isStandbyPlacement(placement) ? id.rawValue : 0, placement.node)
        }
        for (replica, placement) in (groups[model] ?? [:]).ordered(by: {
            rank($0.key, $0.value) < rank($1.key, $1.value)
        })
        where !placement.isLeaving {
            placements[plantedBugs.contains(.reusesGroupNumber) ? replica : takeReplicaID()] = placement
        }
        found(group, placements)
        if isManual { manualGroups.insert(group) }
        return .applied
    }

    /// Removes a group that owns no shards.
    ///
    /// All its replicas are removed together, which is safe because nothing depends on its log any more.
    mutating func remove(_ group: GroupID, _ plantedBugs: PlantedBugs) -> Outcome {
        if groups[group] == nil, group < nextGroup { return .unchanged }
        if let reason = refusalOfDataGroup(group) ?? refusalWhileShardsMove(group) { return .refused(reason) }
        guard shardMap?.shards(of: group).isEmpty == true else {
            return .refused("group \(group) still owns shards: run 'kvctl shard leave \(group)' first")
        }
        groups[group] = nil
        founders[group] = nil
        lastMultiSlotUse[group] = nil
        recoveries[group] = nil
        pinnedGroups.remove(group)
        manualGroups.remove(group)
        if !plantedBugs.contains(.reusesGroupNumber) { highestRemovedGroup = max(highestRemovedGroup, group) }
        forgetEmptyNodes()
        return .applied
    }

    /// Creates a group whose initial configuration consists of the voters among `placements`.
    private mutating func found(_ group: GroupID, _ placements: [ReplicaID: Placement]) {
        groups[group] = placements.mapValues {
            Placement(node: $0.node, incarnation: $0.incarnation, isVoter: $0.isVoter)
        }
        founders[group] = placements.filter(\.value.isVoter).mapValues(\.node)
    }

    private func refusalOfNumber(_ group: GroupID) -> String? {
        group == nextGroup ? nil : "the next group is \(nextGroup), not \(group)"
    }
}

package import KVBase

// Lets a group, or the whole cluster, continue after the loss of a majority. See docs/design/recovery.md.

extension ControllerState {
    /// The replica from which a group is being recovered; nil once that replica leads the group.
    package func recoveringReplica(of group: GroupID) -> ReplicaID? {
        guard let firstNew = recoveries[group], voterNodes(of: group).count == 1 else { return nil }
        return groups[group]?.first { $0.key.rawValue < firstNew && $0.value.isArriving }?.key
    }

    /// Whether a data group could lose its majority while group 0 keeps its own majority.
    ///
    /// This is the only situation in which a single data group can be recovered.
    package var mayRecoverGroups: Bool {
        guard let placement else { return false }
        let controllerVoters = voterNodes(of: .controller)
        // Once a switch of sites is recorded, group 0 and the data groups may move at different times.
        if controllerVoters.contains(where: isStandby) { return true }
        return voters.count > placement.replicas || dataGroups.contains { voterNodes(of: $0) != controllerVoters }
    }

    mutating func recover(_ group: GroupID, from survivor: ReplicaID) -> Outcome {
        if let reason = refusalOfDataGroup(group) { return .refused(reason) }
        guard let old = groups[group]?[survivor], let shardMap else {
            return .refused("group \(group) has no replica \(survivor); try again")
        }
        guard recoveringReplica(of: group) != survivor else { return .unchanged }
        // If a shard is moving out of this group, the target group must be recovered first. The target may need the
        // shard's frozen tablet from a replica that this recovery deletes. The rule is skipped if the target is itself
        // the source of a move, because two groups could otherwise block each other.
        let sources = Set(unsettledShards.compactMap { arrivals[$0]?.source })
        for owner in dataGroups where !sources.contains(owner) {
            for shard in shardMap.shards(of: owner)
            where unsettledShards.contains(shard) && arrivals[shard]?.source == group {
                return .refused(
                    "shard \(shard) was moving out of group \(group) and has not arrived yet: recover group \(owner) first"
                )
            }
        }
        for (shard, move) in moves where move.target == group || shardMap.shards(of: group).contains(shard) {
            _ = giveUp(shard, move.epoch)
        }
        groups[group] = [survivor: Placement(node: old.node, incarnation: old.incarnation)]
        setVote(survivor, of: group, true)
        // Consume a replica id, so that each recovery records a higher number than the previous one.
        recoveries[group] = takeReplicaID().rawValue + 1
        for id in nodes(of: .controller) where id != old.node {
            if let node = nodes[id], !node.isVoter, !node.isLeaving { place(group, on: id, isVoter: false) }
        }
        forgetEmptyNodes()
        return .applied
    }
}

// MARK: The whole cluster

extension ControllerState {
    /// The group and epoch that a shard had right after the split that created it; nil if they are not recorded.
    package func firstOwner(of shard: ShardID) -> ShardMap.Owner? { firstOwners[shard] }

    /// Whether a recovery of the group may have dropped entries that the replica has.
    package func hasGivenUp(_ replica: ReplicaID, of group: GroupID) -> Bool {
        replica.rawValue < recoveries[group] ?? 0
    }

    mutating func recover(as layout: RecoveredLayout) -> Outcome {
        guard shardMap != nil, layout.survivors[layout.voter] != nil,
            layout.survivors.keys.allSatisfy({ nodes[$0] != nil }),
            layout.groups.allSatisfy({ $0.key != .controller && layout.survivors[$0.value.node] != nil })
        else { return .refused("the recovery names a node that is not a surviving member") }
        var next = self
        next.keepMembers(of: layout)
        next.keepReplicas(of: layout)
        guard next.groups.count <= ControllerFormat.groupsMax, !next.groups.values.contains(where: \.isEmpty) else {
            return .refused("the recovery leaves a group without a replica")
        }
        guard next.assignShards(by: layout) else { return .refused("the recovery does not fit the shard map") }
        next.forgetEmptyNodes()
        self = next
        return .applied
    }

    private mutating func keepMembers(of layout: RecoveredLayout) {
        if !layout.survivors.keys.contains(where: { nodes[$0]?.isVoter == true && !isStandby($0) }) {
            zoneRoles.standby = []
        }
        zoneRoles.preferred.formIntersection(layout.survivors.keys.compactMap { nodes[$0]?.zone })
        for id in nodes.keys {
            nodes[id]?.isLeaving = layout.survivors[id] == nil
            nodes[id]?.isVoter = true
            nodes[id]?.replaces = nil
        }
    }

    private mutating func keepReplicas(of layout: RecoveredLayout) {
        let named = layout.groups.values.map(\.replica) + layout.survivors.values
        nextReplica = named.map { $0.rawValue + 1 }.reduce(max(nextReplica, layout.firstNewReplica), max)
        var everywhere: [ReplicaID: Placement] = [:]
        for (node, id) in layout.survivors.ordered(by: { $0.key < $1.key }) {
            everywhere[id] = arrivingReplica(on: node, isVoter: node == layout.voter)
        }
        for group in Set(dataGroups).union(layout.groups.keys) {
            if placement == nil {
                groups[group] = everywhere
            } else if let survivor = layout.groups[group] {
                restart(group, from: survivor, layout)
            } else {
                dropLostReplicas(of: group, layout)
            }
            // A node that creates its replica later must not start from the old configuration.
            if let survivor = layout.groups[group], placement != nil || group != GroupID(1) {
                founders[group] = [survivor.replica: survivor.node]
            }
        }
        groups[.controller] = everywhere
        if placement != nil { reversals &+= 1 }
    }

    private func arrivingReplica(on node: NodeID, isVoter: Bool) -> Placement {
        var new = Placement(node: node, incarnation: nodes[node]?.incarnation, isVoter: isVoter || placement == nil)
        new.isArriving = placement != nil
        return new
    }

    private func survivingReplicas(of group: GroupID, _ layout: RecoveredLayout) -> [ReplicaID: Placement] {
        (groups[group] ?? [:]).filter {
            layout.survivors[$0.value.node] != nil && $0.value.incarnation == nodes[$0.value.node]?.incarnation
        }
    }

    /// Leaves the survivor as the only voter.
    ///
    /// The other surviving replicas stay listed until the survivor leads, so their data outlasts its loss.
    private mutating func restart(_ group: GroupID, from survivor: RecoveredLayout.Survivor, _ layout: RecoveredLayout)
    {
        // A group that starts anew has no use for its former replicas, and one of them may be in the new one's place.
        let isNew = survivor.replica.rawValue >= layout.firstNewReplica && featureLevel >= FeatureLevel.commonCuts
        groups[group] = isNew ? [:] : survivingReplicas(of: group, layout)
        for id in (groups[group] ?? [:]).keys {
            markLeaving(id, of: group)
            groups[group]?[id]?.isVoter = false
        }
        let voter = arrivingReplica(on: survivor.node, isVoter: true)
        groups[group]?[survivor.replica] = voter
        recoveries[group] = layout.firstNewReplica
    }

    /// Keeps a group that has its majority; its leader removes the replicas that are no longer listed.
    private mutating func dropLostReplicas(of group: GroupID, _ layout: RecoveredLayout) {
        groups[group] = survivingReplicas(of: group, layout)
        for (id, old) in groups[group] ?? [:] {
            var kept = old
            kept.replaces = nil
            // The successor of a leaving voter may be lost. The driver drops any voter that turns out to be surplus.
            if old.isVoter { kept.isLeaving = false } else if !old.isLeaving { kept.isVoter = !isStandby(old.node) }
            kept.isArriving = old.isArriving || kept.isLeaving != old.isLeaving || kept.isVoter != old.isVoter
            groups[group]?[id] = kept
        }
    }

    /// Aborts all moves, and gives each shard to the group that has its newest data; false if `layout` is invalid.
    private mutating func assignShards(by layout: RecoveredLayout) -> Bool {
        for (shard, move) in moves { _ = giveUp(shard, move.epoch) }
        for cut in layout.missedCuts {
            plannedCut = cut
            guard finishSplit(at: cut) == .applied else { return false }
        }
        for (upper, group) in layout.repeatedSplits { firstOwners[upper]?.group = group }
        for (shard, new) in layout.owners {
            guard var map = shardMap, shard.rawValue < map.shardCount, groups[new.group] != nil else { return false }
            let former = map.owner(of: shard).group
            do { try map.move(shard, to: new.group, epoch: new.epoch) } catch { return false }
            shardMap = map
            // The owner has the shard already, so no replica compares the revision or the hash. The arrival only lets
            // other groups release their older copies.
            let earlier = arrivals[shard].flatMap { $0.remains == nil ? $0.source : nil }
            let source = former == new.group ? earlier ?? former : former
            arrivals[shard] = new.heldEpoch.map { Arrival(from: source, epoch: $0, revision: 0, chainedHash: 0) }
            if let remains = layout.remains[shard] { arrivals[shard] = Arrival(remains, epoch: new.epoch) }
            unsettledShards.remove(shard)
            if placement != nil, arrivals[shard] != nil { unsettledShards.insert(shard) }
        }
        return true
    }
}

extension ControllerState.Arrival {
    /// The arrival of a shard that no group has; group 0 stands in for the source.
    fileprivate init(_ remains: RecoveredLayout.Remains, epoch: Epoch) {
        self.init(
            from: .controller,
            epoch: epoch,
            revision: remains.fields.code,
            chainedHash: remains.fields.loggedTime
        )
    }

    /// Nil unless a recovery has found the shard in no group.
    package var remains: RecoveredLayout.Remains? {
        source == .controller ? RecoveredLayout.Remains(code: revision, loggedTime: chainedHash) : nil
    }
}

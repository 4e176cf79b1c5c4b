package import KVBase

// Lets a group that lost its majority continue from one replica. See docs/design/placement.md.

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

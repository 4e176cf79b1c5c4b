package import KVBase

/// The state of a shard on one replica.
package struct ShardHolding: Sendable, Equatable {
    /// The epoch of the group's tablet for this shard.
    package var epoch: Epoch
    /// Whether the tablet refuses requests because the shard is moving or has moved away.
    package var isFrozen: Bool
    /// Whether the frozen tablet's data has been deleted.
    package var isReleased: Bool

    package init(epoch: Epoch, isFrozen: Bool = false, isReleased: Bool = false) {
        self.epoch = epoch
        self.isFrozen = isFrozen
        self.isReleased = isReleased
    }
}

/// The next command that a group's leader logs to bring a shard in line with group 0.
///
/// - The group owns the shard, and its tablet predates the shard's arrival: `adopt`.
/// - The group owns the shard, and its tablet has an older epoch: `resume`.
/// - The group serves the shard, and a move has started: `freeze`.
/// - The group serves the shard, and a split is planned; or the group has lost a split in a recovery: `split`.
/// - Another group owns the shard and has stored it, and the frozen tablet still has data: `release`.
///
/// The decision is stateless, so a new leader continues where the last one stopped. A stale copy of group 0 is
/// harmless: every command names its epoch, and tablets ignore outdated commands.
package enum ShardCourse: Sendable, Equatable {
    /// Take the shard over from the group that had it.
    case adopt(ControllerState.Arrival)
    /// Serve the shard under this epoch; the group has owned it since the epoch `since`.
    case resume(Epoch, since: Epoch)
    /// Stop serving the shard.
    case freeze(Epoch)
    /// Delete the tablet that was frozen at this epoch; a majority of the new owner's replicas has the shard now.
    case release(Epoch)
    /// Split the shard; both halves get this epoch.
    case split(ShardSplit, Epoch, isRepeat: Bool)

    /// The shards that may have been frozen before this step for `shard` and that serve requests after it.
    ///
    /// Each shard comes with the epoch under which it serves.
    package func revivedShards(of shard: ShardID) -> [(ShardID, Epoch)] {
        switch self {
        case .adopt(let arrival): [(shard, arrival.epoch)]
        case .resume(let epoch, _): [(shard, epoch)]
        case .split(let split, let epoch, let isRepeat): isRepeat ? [(shard, epoch), (split.upper, epoch)] : []
        case .freeze, .release: []
        }
    }
}

extension ControllerState {
    /// The next command that the leader of `group` must log for a shard; nil if there is nothing to do.
    ///
    /// `holding` is the shard's state in the group, or nil if the group never had it. `isSafe` says whether a majority
    /// of the owner's replicas is known to have adopted the shard.
    package func course(
        of shard: ShardID,
        in group: GroupID,
        holding: ShardHolding?,
        isSafe: Bool
    ) -> ShardCourse? {
        guard let shardMap, shard.rawValue < shardMap.shardCount else { return nil }
        let owner = shardMap.owner(of: shard)
        if let holding, holding.epoch < owner.epoch, let lost = lostSplit(of: shard, in: group, holding) { return lost }
        guard owner.group == group else {
            // A recovery may have lost the freeze of a shard that has since settled in another group.
            if let holding, !holding.isFrozen, recoveries[group] != nil, let epoch = arrivals[shard]?.epoch,
                holding.epoch < epoch, isSettled(shard, epoch)
            {
                return .freeze(epoch)
            }
            // Keep the data if the tablet's epoch is newer than the shard map's: the map is then outdated.
            guard let holding, holding.isFrozen, !holding.isReleased, holding.epoch <= owner.epoch, isSafe else {
                return nil
            }
            return .release(holding.epoch)
        }
        if let arrival = arrivals[shard], arrival.epoch > holding?.epoch ?? Epoch(0) { return .adopt(arrival) }
        guard let holding else { return nil }
        if holding.epoch < owner.epoch { return .resume(owner.epoch, since: arrivals[shard]?.epoch ?? Epoch(1)) }
        if let split = plannedSplit, split.shard == shard, holding.epoch == owner.epoch {
            return .split(split, owner.epoch.next, isRepeat: false)
        }
        guard let move = moves[shard], !holding.isFrozen, holding.epoch == owner.epoch, movingShards.contains(shard)
        else { return nil }
        return .freeze(move.epoch)
    }

    /// The step that repeats the earliest split of `shard` that group 0 records for `group`, but that the tablet lacks.
    ///
    /// A recovery can lose a split in this way. Nil if no split was lost, or if the group must adopt the shard first.
    private func lostSplit(of shard: ShardID, in group: GroupID, _ holding: ShardHolding) -> ShardCourse? {
        for split in shardMap?.ranges.splits ?? [] where split.shard == shard && !holding.isReleased {
            guard let first = firstOwners[split.upper], first.group == group, first.epoch > holding.epoch else {
                continue
            }
            let mustAdoptFirst = arrivals[shard].map { $0.epoch > holding.epoch && $0.epoch < first.epoch } == true
            return mustAdoptFirst ? nil : .split(split, first.epoch, isRepeat: true)
        }
        return nil
    }

    /// The shard from which `group` split off `shard`; nil if `shard` was not created by a split in this group.
    package func parent(of shard: ShardID, in group: GroupID) -> ShardID? {
        firstOwners[shard]?.group == group ? shardMap?.ranges.origin(of: shard)?.shard : nil
    }

    /// Whether any move or split was ever planned.
    ///
    /// A move or split that has ended leaves its shard with an epoch above 1.
    package var hasMoves: Bool {
        !moves.isEmpty || plannedCut != nil || shardMap?.owners.contains { $0.epoch > Epoch(1) } == true
    }

    /// Whether the shard's move at `epoch` is complete: a majority of the target group has stored the shard.
    package func isSettled(_ shard: ShardID, _ epoch: Epoch) -> Bool {
        guard placement != nil, let arrival = arrivals[shard] else { return false }
        return arrival.epoch > epoch || (arrival.epoch == epoch && !unsettledShards.contains(shard))
    }
}

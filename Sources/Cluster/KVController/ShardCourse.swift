package import KVBase

/// What a group's replica holds of a shard.
package struct ShardHolding: Sendable, Equatable {
    /// The epoch of its tablet.
    package var epoch: Epoch
    /// Whether it serves nobody, since the shard leaves or has left.
    package var isFrozen: Bool
    /// Whether its data was let go after that.
    package var isReleased: Bool

    /// A holding with these parts.
    package init(epoch: Epoch, isFrozen: Bool = false, isReleased: Bool = false) {
        self.epoch = epoch
        self.isFrozen = isFrozen
        self.isReleased = isReleased
    }
}

/// What the leader of a group logs next about a shard, so that the group comes nearer to what group 0 says.
///
/// | group 0 says the shard is | and the group's tablet                   | next                                   |
/// |---------------------------|------------------------------------------|----------------------------------------|
/// | this group's              | is of before the shard came              | take it over                           |
/// | this group's              | is of an epoch before the present one    | serve it under the present one         |
/// | this group's, and to move | serves it                                | freeze it under the attempt's epoch    |
/// | another's                 | is frozen and has data                   | let the data go, once that one is safe |
///
/// Nothing is remembered between two looks, so any leader goes on where the last one stopped. A leader whose view of group 0 is old does no
/// harm: every order names its epoch, and a tablet whose own epoch is as high takes no notice.
package enum ShardCourse: Sendable, Equatable {
    /// Take the shard over from the group that had it.
    case adopt(ControllerState.Arrival)
    /// Serve it under this epoch; the group has had it since that of `since`.
    case resume(Epoch, since: Epoch)
    /// Serve it no more.
    case freeze(Epoch)
    /// Let the data of this epoch go: a majority of the owner's replicas has it.
    case release(Epoch)
}

extension ControllerState {
    /// What the leader of `group` does next about a shard.
    ///
    /// - Parameters:
    ///   - shard: The shard.
    ///   - group: A group that owns shards.
    ///   - holding: What the group's applied state has of the shard; nil where it never had it.
    ///   - isSafe: Whether a majority of the owner's replicas is known to have taken the shard over.
    /// - Returns: the next order; nil where there is nothing to do.
    package func course(
        of shard: ShardID,
        in group: GroupID,
        holding: ShardHolding?,
        isSafe: Bool
    ) -> ShardCourse? {
        guard let shardMap, shard.rawValue < shardMap.shardCount else { return nil }
        let owner = shardMap.owner(of: shard)
        guard owner.group == group else {
            // A view that is older than the freeze says nothing of whose the shard is now.
            guard let holding, holding.isFrozen, !holding.isReleased, holding.epoch <= owner.epoch, isSafe else {
                return nil
            }
            return .release(holding.epoch)
        }
        if let arrival = arrivals[shard], arrival.epoch > holding?.epoch ?? Epoch(0) { return .adopt(arrival) }
        guard let holding else { return nil }
        if holding.epoch < owner.epoch { return .resume(owner.epoch, since: arrivals[shard]?.epoch ?? Epoch(1)) }
        guard let move = moves[shard], !holding.isFrozen, holding.epoch == owner.epoch, movingShards.contains(shard)
        else { return nil }
        return .freeze(move.epoch)
    }

    /// Whether a move was ever planned, so that a group may have a step left; an aborted move leaves only its epoch.
    package var hasMoves: Bool { !moves.isEmpty || shardMap?.owners.contains { $0.epoch > Epoch(1) } == true }

    /// Whether a majority of the group that got a shard under `epoch` is known to have stored it.
    package func isSettled(_ shard: ShardID, _ epoch: Epoch) -> Bool {
        guard placement != nil, let arrival = arrivals[shard] else { return false }
        return arrival.epoch > epoch || (arrival.epoch == epoch && !unsettledShards.contains(shard))
    }
}

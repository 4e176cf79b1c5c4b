package import KVBase

// Plans and decides the moves of shards, which the groups' leaders carry out (ShardCourse).
//
//     movesPlanned ─▶ the owner freezes the shard ─┬▶ shardMoved: the target owns it under the move's epoch
//                     under the move's epoch      └▶ moveGivenUp: the owner keeps it under the next epoch
//
// The first of these two commands in group 0's log wins and invalidates the other, so a shard never has two owners.
//
// If placement is on, shards move only between co-located groups, which then keep their nodes until `shardSettled`.

extension ControllerState {
    /// A planned move of a shard to another group.
    package struct Move: Sendable, Equatable {
        package var target: GroupID
        /// The epoch of this attempt, which is the current owner's epoch plus one.
        package var epoch: Epoch

        package init(to target: GroupID, epoch: Epoch) {
            self.target = target
            self.epoch = epoch
        }
    }

    /// The record of a shard's latest completed move.
    package struct Arrival: Sendable, Equatable {
        /// The previous owner.
        package var source: GroupID
        /// The epoch of the move.
        package var epoch: Epoch
        /// The shard's revision when it was frozen.
        package var revision: UInt64
        /// The chained hash of the shard's mutations at the time of the freeze.
        ///
        /// A replica adopts its local copy of the shard only if that copy has the same hash.
        package var chainedHash: UInt64

        package init(from source: GroupID, epoch: Epoch, revision: UInt64, chainedHash: UInt64) {
            self.source = source
            self.epoch = epoch
            self.revision = revision
            self.chainedHash = chainedHash
        }
    }

    /// The planned move with the lowest shard id; while placement is off, only this move runs.
    package var currentMove: (shard: ShardID, move: Move)? {
        moves.min { $0.key < $1.key }.map { ($0.key, $0.value) }
    }

    /// The owner of each shard once all moves are carried out; nil before initialization.
    package var aimedMap: ShardMap? {
        guard var map = shardMap else { return nil }
        for (shard, move) in moves {
            // Cannot fail: the move was validated when it was planned.
            try? map.move(shard, to: move.target, epoch: move.epoch)
        }
        return map
    }

    /// The shards that are being moved right now, in ascending order.
    ///
    /// Shards whose move is planned but has not started are excluded.
    package var movingShards: [ShardID] {
        placement == nil ? currentMove.map { [$0.shard] } ?? [] : startedShards.ordered()
    }

    /// Whether the group is the source or target of a planned or unfinished shard move.
    package func isMovingShards(_ group: GroupID) -> Bool { lowestShard(movingAt: group) != nil }

    func refusalWhileShardsMove(_ group: GroupID) -> String? {
        lowestShard(movingAt: group).map {
            "shard \($0) is moving from or to group \(group); wait until that has finished"
        }
    }

    /// Why the replicas on a node cannot change now; nil if they can.
    package func refusalWhileShardsMove(on node: NodeID) -> String? {
        guard placement != nil else { return nil }
        return dataGroups.first { group in
            replica(of: group, on: node).map { !isStandbyPlacement($0.placement) } == true && isMovingShards(group)
        }.flatMap(refusalWhileShardsMove(_:))
    }

    private func lowestShard(movingAt group: GroupID) -> ShardID? {
        let planned = moves.filter { $0.value.target == group || owner(of: $0.key) == group }
        let unsettled = unsettledShards.filter { arrivals[$0]?.source == group || owner(of: $0) == group }
        return unsettled.union(planned.keys).min()
    }

    private func owner(of shard: ShardID) -> GroupID? {
        shardMap.flatMap { shard.rawValue < $0.shardCount ? $0.owner(of: shard).group : nil }
    }

    // MARK: Commands

    mutating func plan(_ planned: [ControllerCommand.PlannedMove], _ plantedBugs: PlantedBugs) -> Outcome {
        var next = self
        for move in planned {
            if case .refused(let reason) = next.plan(move.shard, to: move.target, plantedBugs) {
                return .refused(reason)
            }
        }
        guard next != self else { return .unchanged }
        self = next
        return .applied
    }

    private mutating func plan(_ shard: ShardID, to target: GroupID, _ plantedBugs: PlantedBugs) -> Outcome {
        guard let shardMap else { return .refused("the cluster is not initialized yet") }
        guard shard.rawValue < shardMap.shardCount else { return .refused("there is no shard \(shard)") }
        guard target != .controller, groups[target] != nil else { return .refused("there is no group \(target)") }
        let owner = shardMap.owner(of: shard)
        if let move = moves[shard] {
            return move.target == target
                ? .unchanged : .refused("shard \(shard) is already moving to group \(move.target)")
        }
        guard owner.group != target else { return .unchanged }
        if plannedSplit?.shard == shard, let reason = refusalOfSplit(shard) { return .refused(reason) }
        if placement != nil, !plantedBugs.contains(.skipsColocationCheck),
            let reason = refusalOfColocation(owner.group, target)
        {
            return .refused(reason)
        }
        moves[shard] = Move(to: target, epoch: owner.epoch.next)
        return .applied
    }

    /// Starts as many planned moves as the concurrency limits allow.
    ///
    /// A started move is never preempted, because its shard may already be frozen.
    mutating func startMoves() {
        startedShards = startedShards.filter { moves[$0] != nil }
        for (shard, move) in moves.ordered(by: { $0.key < $1.key }) where !unsettledShards.contains(shard) {
            guard startedShards.count < ControllerFormat.startedMovesMax else { return }
            // A group adopts only one shard at a time. Starting a second move to the same group would freeze that shard
            // earlier than necessary.
            guard !startedShards.contains(where: { moves[$0]?.target == move.target }),
                startedShards.count(where: { owner(of: $0) == owner(of: shard) })
                    < ControllerFormat.startedMovesOfSourceMax
            else { continue }
            startedShards.insert(shard)
        }
    }

    /// Gives the shard to the move's target, after the owner has committed the freeze under the move's epoch.
    mutating func finish(_ shard: ShardID, _ epoch: Epoch, revision: UInt64, chainedHash: UInt64) -> Outcome {
        guard let move = moves[shard], move.epoch == epoch, var map = shardMap else {
            return .refused("no move of shard \(shard) under epoch \(epoch) is under way")
        }
        let source = map.owner(of: shard).group
        do throws(ShardMapError) {
            try map.move(shard, to: move.target, epoch: epoch)
        } catch {
            return .refused("\(error)")
        }
        shardMap = map
        moves[shard] = nil
        arrivals[shard] = Arrival(from: source, epoch: epoch, revision: revision, chainedHash: chainedHash)
        guard placement != nil else { return .applied }
        unsettledShards.insert(shard)
        if let time = lastMultiSlotUse[source] { _ = noteMultiSlotUse(of: move.target, at: time) }
        return .applied
    }

    mutating func settle(_ shard: ShardID, _ epoch: Epoch) -> Outcome {
        arrivals[shard]?.epoch == epoch && unsettledShards.remove(shard) != nil ? .applied : .unchanged
    }

    /// Aborts a shard move.
    ///
    /// The current owner keeps the shard, whose new epoch is one higher than the epoch of the aborted move.
    mutating func giveUp(_ shard: ShardID, _ epoch: Epoch) -> Outcome {
        guard let move = moves[shard], move.epoch == epoch, var map = shardMap else {
            return .refused("no move of shard \(shard) under epoch \(epoch) is under way")
        }
        do throws(ShardMapError) {
            try map.move(shard, to: map.owner(of: shard).group, epoch: epoch.next)
        } catch {
            return .refused("\(error)")
        }
        shardMap = map
        moves[shard] = nil
        return .applied
    }
}

extension Epoch {
    package var next: Epoch { Epoch(rawValue + 1) }
}

package import KVBase

// Which groups there are beside the first two, and which shards are to go where: an aim, like the members, that the leaders of the groups
// pursue (ShardCourse).
//
//     movesPlanned ─▶ the owner freezes the shard under the attempt's epoch ─▶ shardMoved: the other group owns it under that epoch
//                                                                           └▶ moveGivenUp: the owner keeps it, under the epoch after
//
// Which of the two comes first in group 0's log decides, and each makes the other impossible: no shard ever has two owners.

extension ControllerState {
    /// A shard that is to go to another group.
    package struct Move: Sendable, Equatable {
        /// Where it is to go.
        package var target: GroupID
        /// The epoch of this attempt: one after that of the present ownership.
        package var epoch: Epoch

        /// A move with these parts.
        package init(to target: GroupID, epoch: Epoch) {
            self.target = target
            self.epoch = epoch
        }
    }

    /// How a shard came to the group that owns it.
    package struct Arrival: Sendable, Equatable {
        /// The group that had it before.
        package var source: GroupID
        /// The epoch under which it came.
        package var epoch: Epoch
        /// The shard's revision when it was frozen.
        package var revision: UInt64
        /// The chained hash of all its mutations then: what a replica must have to take the shard over.
        package var chainedHash: UInt64

        /// An arrival with these parts.
        package init(from source: GroupID, epoch: Epoch, revision: UInt64, chainedHash: UInt64) {
            self.source = source
            self.epoch = epoch
            self.revision = revision
            self.chainedHash = chainedHash
        }
    }

    /// The move that is carried out now: one at a time, the lowest shard first.
    package var currentMove: (shard: ShardID, move: Move)? {
        moves.min { $0.key < $1.key }.map { ($0.key, $0.value) }
    }

    /// The groups that can own shards, ascending.
    package var dataGroups: [GroupID] { groups.keys.filter { $0 != .controller }.sorted() }

    /// Who is to own which shard once all moves are carried out; nil before initialization.
    package var aimedMap: ShardMap? {
        guard var map = shardMap else { return nil }
        for (shard, move) in moves {
            // Planned, it can be done.
            try? map.move(shard, to: move.target, epoch: move.epoch)
        }
        return map
    }

    /// Whether groups were added to the first two, so that shards may move.
    package var hasFurtherGroups: Bool { groups.count > 2 }

    /// Why no group can be added now; nil where one can.
    package var refusalOfGroup: String? {
        guard let shardMap else { return "the cluster is not initialized yet" }
        guard dataGroups.count < shardMap.shardCount else {
            return "cannot add a group: there are already \(dataGroups.count) groups for \(shardMap.shardCount) shards"
        }
        if let (id, _) = nodes.sorted(by: { $0.key < $1.key }).first(where: {
            $0.value.incarnation == nil || $0.value.isLeaving || $0.value.replaces != nil
        }) {
            return "the change of node \(id) is under way; wait until it has finished"
        }
        return nil
    }

    // MARK: Commands

    /// Makes a group with a replica on every node; the voters among them are its first configuration.
    mutating func add(_ group: GroupID) -> Outcome {
        if groups[group] != nil, group.rawValue > 1 { return .unchanged }
        if let refusalOfGroup { return .refused(refusalOfGroup) }
        let next = (groups.keys.map(\.rawValue).max() ?? 0) + 1
        guard group.rawValue == next else { return .refused("the next group is \(next), not \(group)") }
        let placements = (groups[.controller] ?? [:]).filter { !$0.value.isLeaving }
        guard !placements.isEmpty else { return .refused("group 0 has no replicas") }
        groups[group] = placements.mapValues { Placement(node: $0.node, incarnation: $0.incarnation) }
        founders[group] = placements.mapValues(\.node).filter { nodes[$0.value]?.isVoter == true }
        return .applied
    }

    /// Writes down where shards are to go.
    mutating func plan(_ planned: [ControllerCommand.PlannedMove]) -> Outcome {
        var next = self
        for move in planned {
            if case .refused(let reason) = next.plan(move.shard, to: move.target) { return .refused(reason) }
        }
        guard next != self else { return .unchanged }
        self = next
        return .applied
    }

    private mutating func plan(_ shard: ShardID, to target: GroupID) -> Outcome {
        guard let shardMap else { return .refused("the cluster is not initialized yet") }
        guard shard.rawValue < shardMap.shardCount else { return .refused("there is no shard \(shard)") }
        guard target != .controller, groups[target] != nil else { return .refused("there is no group \(target)") }
        let owner = shardMap.owner(of: shard)
        if let move = moves[shard] {
            return move.target == target
                ? .unchanged : .refused("shard \(shard) is already moving to group \(move.target)")
        }
        guard owner.group != target else { return .unchanged }
        moves[shard] = Move(to: target, epoch: owner.epoch.next)
        return .applied
    }

    /// The shard was frozen by its owner under the attempt's epoch, as a majority of that group has it: from here on it is the target's.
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
        return .applied
    }

    /// The attempt is over: the owner keeps the shard, under an epoch that is above the attempt's.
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
    /// The epoch after this one.
    package var next: Epoch { Epoch(rawValue + 1) }
}

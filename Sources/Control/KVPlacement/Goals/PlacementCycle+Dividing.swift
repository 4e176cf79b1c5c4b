import KVBase
import KVController
import KVService

// Divides groups that are too large to be balanced. One cycle adds empty co-located groups, and a later cycle moves
// shards into them.

extension PlacementCycle {
    /// The progress of dividing groups that are too large to balance.
    enum Division {
        case done
        case underWay
        case awaitsAgreement
    }

    /// The upper limit on a group's size, measured as the number of its shards or as their total weight.
    private struct Bound {
        let sizeMax: Double
        let size: (ShardID) -> Double
        let reason: String
        /// The approximate number of shards per unit of size.
        var shardsPerUnit = 1.0

        func size(of shards: [ShardID]) -> Double { shards.reduce(0) { $0 + size($1) } }

        /// Whether the shard fits into a group; the argument `present` is the group's current size.
        ///
        /// Any shard fits into an empty group.
        func admits(_ shard: ShardID, to present: Double) -> Bool { present == 0 || present + size(shard) <= sizeMax }
    }

    /// Roughly how many shards may leave a group at a time.
    ///
    /// The number is limited because the group cannot be repaired until these moves are done.
    private static let batchShardsMax = 48
    /// No further division begins once a cycle has this many commands, or this many shard moves are planned.
    ///
    /// The time to apply a command grows with the number of groups and planned moves, and only a few moves run
    /// concurrently anyway.
    private static let dividingCommandsMax = 32
    private static let plannedMovesMax = 128

    mutating func divide() {
        if !state.moves.isEmpty || !state.unsettledShards.isEmpty { division = .underWay }
        if let bound, situation.settings.divide != .never {
            var sizes = groups.map { bound.size(of: $0.shards) }
            for (index, group) in groups.enumerated()
            where sizes[index] > bound.sizeMax && group.shards.count > 1 && !group.isPinned {
                if let question = situation.questionOnDividing {
                    division = .awaitsAgreement
                    return block(.bytes, question)
                }
                if let reason = state.refusalOfShardMoves {
                    division = .underWay
                    return wait(.bytes, "\(PlacementStep(.divide, group.id).action): \(reason)")
                }
                divide(index, bound, &sizes)
            }
        }
        guard division == .done, !isPaused else { return }
        // An interrupted division can leave empty groups behind.
        for (index, group) in groups.enumerated() where group.shards.isEmpty && isOwn(group) {
            if propose(.groupRemoved(group.id)) == nil { layout.groups[index].isBusy = true }
        }
    }

    private var bound: Bound? {
        let count = situation.settings.shardsPerGroup
        if count > 0 {
            return Bound(sizeMax: Double(count), size: { _ in 1 }, reason: "placement.shards_per_group is \(count)")
        }
        guard layout.holders.count > situation.replicas else { return nil }
        var weightMax = Shares.groupWeightMax(
            shares: layout.holders.map { hosts[$0].share },
            total: layout.totalWeight,
            isUniform: groups.allSatisfy { $0.weight == $0.width }
        )
        // If the initial shards are too large to balance the nodes, then so are groups of that size. Limit a group to
        // the width of one split shard.
        let widthMax = shardWidthMax
        if widthMax < 1 { weightMax = widthMax }
        let subject = memory.grain.groupWeightMax < min(weightMax, memory.grain.shardWeightMax) ? "load" : "data"
        let reason = "\(layout.holders.count) nodes need smaller groups to share the \(subject) evenly"
        return Bound(
            sizeMax: min(weightMax, memory.grain.groupWeightMax),
            size: situation.observations.sizes.weight,
            reason: reason,
            shardsPerUnit: state.shardMap.map { Double($0.shardCount) / Double($0.ranges.initialCount) } ?? 1
        )
    }

    /// Whether the driver chooses the size of all groups.
    var choosesGroupSizes: Bool {
        situation.settings.divide != .never && situation.settings.shardsPerGroup == 0
            && layout.holders.count > situation.replicas && !groups.contains(where: \.isPinned)
    }

    /// Whether the driver created the group, and so may move shards into it or remove it.
    private func isOwn(_ group: Layout.Group) -> Bool {
        state.founders[group.id] != nil && !state.manualGroups.contains(group.id) && !group.isPinned
    }

    private mutating func divide(_ index: Int, _ bound: Bound, _ sizes: inout [Double]) {
        let group = groups[index]
        let step = PlacementStep(.divide, group.id)
        if let reason = lastingObstacle(toDividing: group) { return block(.bytes, "\(step.action): \(reason)") }
        guard !group.isSplitting else {
            // Mark the group as busy to hold back further splits. Otherwise it might always be cleaning after some
            // split, and not be divided for a long time.
            (awaitsSmallerGroups, layout.groups[index].isBusy) = (true, true)
            return wait(.bytes, "\(step.action): \(Self.splittingText)")
        }
        if limitsTransfers,
            decision.commands.count >= Self.dividingCommandsMax || state.moves.count >= Self.plannedMovesMax
        {
            (division, layout.groups[index].isBusy) = (.underWay, true)
            return wait(.bytes, "\(step.action): other steps come first")
        }
        let (links, lacking) = distribute(index, bound, &sizes)
        if links.isEmpty, let reason = state.refusalOfGroup { return block(.bytes, "\(step.action): \(reason)") }
        let involved = [index] + Set(links.map(\.colocated)).ordered()
        division = .underWay
        defer { layout.groups[index].isBusy = true }
        guard mayBegin(step, for: .bytes), !group.isBusy else { return }
        if let unready = involved.first(where: { !groups[$0].isHealthy }) {
            return wait(.bytes, "\(step.action): not all replicas of group \(groups[unready].id) have caught up")
        }
        for _ in 0..<lacking where state.refusalOfGroup == nil {
            if let refusal = propose(.colocatedGroupAdded(state.nextGroup, like: group.id, isManual: false)) {
                return wait(.bytes, "\(step.action): \(refusal)")
            }
        }
        guard let first = links.first else { return wait(.bytes, "\(step.action): new groups are being added") }
        let attempt = DriverMemory.Attempt.link(first.shard, from: group.id)
        if let delay = memory.delay(of: attempt, now: situation.now) {
            return wait(.bytes, "\(step.action): the last attempt was aborted; the next is in \(Words.time(delay))")
        }
        let moves = links.map { ControllerCommand.PlannedMove($0.shard, to: groups[$0.colocated].id) }
        guard begin(step, .movesPlanned(moves), .bytes, bound.reason) else { return }
        memory.note(attempt, now: situation.now)
        for colocated in involved { layout.groups[colocated].isBusy = true }
    }

    /// Assigns a group's excess shards to co-located groups, and counts how many more such groups are needed.
    ///
    /// The groups' standby replicas must share a node too, so that the standby needs no snapshot.
    private func distribute(
        _ index: Int,
        _ bound: Bound,
        _ sizes: inout [Double]
    ) -> (links: [(shard: ShardID, colocated: Int)], lacking: Int) {
        let colocatedGroups = groups.indices.filter {
            sizes[$0] < bound.sizeMax && groups[$0].voters == groups[index].voters && isOwn(groups[$0])
                && groups[$0].standbys.last == groups[index].standbys.last && !isAheadOfTime(groups[$0])
        }
        var links: [(shard: ShardID, colocated: Int)] = []
        var (kept, lacking) = (0.0, [Double]())
        for shard in groups[index].shards {
            if bound.admits(shard, to: kept) {
                kept += bound.size(shard)
            } else if let colocated = colocatedGroups.first(where: { bound.admits(shard, to: sizes[$0]) }) {
                sizes[colocated] += bound.size(shard)
                links.append((shard, colocated))
            } else if let colocated = lacking.firstIndex(where: { bound.admits(shard, to: $0) }) {
                lacking[colocated] += bound.size(shard)
            } else if Double(lacking.count) * max(1, bound.sizeMax * bound.shardsPerUnit) < Double(Self.batchShardsMax)
            {
                lacking.append(bound.size(shard))
            } else {
                break
            }
        }
        return (links, lacking.count)
    }

    private func lastingObstacle(toDividing group: Layout.Group) -> String? {
        if let host = group.voters.first(where: { isLost(group.id, on: $0) }) {
            return "its replica on node \(hosts[host].id) must be repaired first"
        }
        if let host = group.voters.first(where: { hosts[$0].isLogFull }) {
            return "the log disk of node \(hosts[host].id) is full. Free up space"
        }
        return isAheadOfTime(group)
            ? "its logged time is in the future, because a clock was wrong. Wait until real time has caught up" : nil
    }

    /// Whether a group's logged time is ahead of the wall clock.
    ///
    /// Moving a shard into or out of such a group would change when the shard's keys expire.
    private func isAheadOfTime(_ group: Layout.Group) -> Bool {
        situation.observations.groups[group.id]?.logTime ?? 0
            > situation.wallMilliseconds + situation.clockToleranceMilliseconds
    }
}

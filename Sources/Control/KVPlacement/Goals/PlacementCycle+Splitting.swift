import KVBase
import KVController
import KVService

// Splits shards if they are too large, or if there are too few to balance the nodes. The division of groups then moves
// the halves into separate groups.

extension PlacementCycle {
    private typealias Need = SplitNeeds.Need

    static let splittingText = "one of its shards is being split, or cleaned after a split"

    /// Whether the driver may split shards; a split helps only if its halves can go to different nodes.
    var maySplit: Bool {
        situation.settings.splitBytes > 0 && layout.holders.count > situation.replicas
            && situation.settings.divide != .never && situation.questionOnDividing == nil
    }

    /// The greatest shard width with which the nodes can be balanced; `ShardSizes` defines the width.
    var shardWidthMax: Double {
        let total = Double(state.shardMap?.ranges.initialCount ?? 1)
        let shares = layout.holders.map { hosts[$0].share / layout.totalWeight * total }
        return min(Shares.shardWidthMax(shares: shares, total: total), memory.grain.shardWeightMax)
    }

    /// Finds the splits that are due, so that other steps can allow for them.
    mutating func findSplits() {
        if maySplit {
            splitNeeds = SplitNeeds(situation, layout, memory, widthMax: shardWidthMax, isPatient: limitsTransfers)
        }
        memory.oversizedSince = splitNeeds.oversizedSince
        // If the group of the planned split has no leader, no split can proceed. Balancing must then not wait for
        // splits.
        guard splittingGroup.map({ $0.leader != nil }) ?? true else { return }
        awaitsSmallerGroups =
            splittingGroup.map { $0.shards.count == 1 } == true
            || splitNeeds.due.contains { $0.isForBalance && lastingObstacle(to: $0) == nil }
    }

    /// The group that carries out the planned split.
    var splittingGroup: Layout.Group? {
        situation.splitUnderWay.flatMap { layout.groupIndexes[$0.group] }.map { groups[$0] }
    }

    mutating func split() {
        let due = splitNeeds.due
        guard let first = due.first else { return }
        let all = "split \(Words.list("shard", due.map(\.shard))) (\(reason(for: first)))"
        if let planned = state.plannedSplit { return wait(.bytes, "\(all): shard \(planned.shard) is split first") }
        // A node counts as cleaning until all replicas of its groups are clean, because the node's own replica may not
        // have begun to clean yet.
        let isCleaning = hosts.map { $0.groups.reduce(0) { $0 + groups[$1].foreignBytes } > Layout.smallBytesMax }
        var (delay, blockage): (String?, String?)
        for need in due {
            let group = groups[need.group]
            let cleaner = group.voters.first { isCleaning[$0] }
            // Thousands of shards can be due at the same time, and one explanation is enough.
            if delay != nil, group.isBusy || cleaner != nil { continue }
            if let obstacle = lastingObstacle(to: need) {
                blockage = blockage ?? "split shard \(need.shard) (\(reason(for: need))): \(obstacle)"
            } else if let obstacle = passingObstacle(to: need, cleaner: cleaner) {
                delay = delay ?? "\(all): \(obstacle)"
            } else if !begin(need) || limitsTransfers {
                return
            }
        }
        if let blockage { block(.bytes, blockage) }
        if let delay { wait(.bytes, delay) }
    }

    private mutating func begin(_ need: Need) -> Bool {
        var step = PlacementStep(.split, groups[need.group].id)
        step.shard = need.shard
        guard let split = state.middleSplit(of: need.shard), mayBegin(step, for: .bytes) else { return false }
        guard begin(step, .splitPlanned(need.shard, cut: split.cut), .bytes, reason(for: need)) else { return false }
        // A forecast finishes the split immediately, so that it does not need one cycle per split.
        return limitsTransfers || propose(.shardSplit(cut: split.cut)) == nil
    }

    private func reason(for need: Need) -> String {
        if need.isForBalance { return "\(layout.holders.count) nodes need smaller shards to share the data evenly" }
        return "shard \(need.shard) has \(Words.size(situation.observations.sizes.divisibleBytes(of: need.shard))), and"
            + " placement.split_size is \(Words.size(situation.settings.splitBytes))"
    }

    private func lastingObstacle(to need: Need) -> String? {
        let group = groups[need.group]
        guard group.leader != nil else { return "group \(group.id) has no leader" }
        if let host = group.voters.first(where: { isLost(group.id, on: $0) }) {
            return "its replica on node \(hosts[host].id) must be repaired first"
        }
        return situation.lackOfRoom(toClean: need.shard, on: layout.ids(group.voters + group.learners))
    }

    private func passingObstacle(to need: Need, cleaner: Int?) -> String? {
        let group = groups[need.group]
        guard !group.isBusy else { return "another change of group \(group.id) is under way" }
        guard group.isHealthy else { return "not all replicas of group \(group.id) have caught up" }
        return situation.unfinishedCleaning(of: need.shard, on: layout.ids(group.voters + group.learners))
            ?? cleaner.map { "a group on node \(hosts[$0].id) is still being cleaned after another split" }
    }
}

import KVBase
import KVService

// Implements the `bytes` placement goal, which moves groups from the fullest nodes to the emptiest.

extension PlacementCycle {
    private typealias Move = (group: Int, source: Int, target: Int)

    /// How far loads may differ while shard weights are still estimates, as a fraction of a node's target load.
    private static let unsettledTolerance = 0.5

    /// How far the loads of two nodes may differ, as a fraction of a node's target load.
    var loadTolerance: Double { situation.observations.sizes.isSettled ? Shares.tolerance : Self.unsettledTolerance }

    mutating func balanceBytes() {
        guard division == .done, layout.holders.count > situation.replicas else { return }
        if let goal = PlacementGoal.allCases.first(where: {
            $0 != .bytes && $0 != .standby && pendingGoals.contains($0)
        }) {
            if bestMove(where: isAllowed) != nil { wait(.bytes, "the goal '\(goal.rawValue)' comes first") }
            return
        }
        while let move = bestMove(where: isAllowed) {
            let step = step(sending: move.group, from: move.source, to: move.target)
            guard mayBegin(step, for: .bytes) else { return }
            if let obstacle = obstacle(to: move) {
                takeAlternatives(to: move)
                return wait(.bytes, "\(step.action): \(obstacle)")
            }
            take(move)
        }
        guard !pendingGoals.contains(.bytes), !awaitsSmallerGroups else { return }
        refineIfUneven()
        explainImbalance()
    }

    /// Lowers the weight limits of shards and groups if a node is too far from its share and no move helps.
    private mutating func refineIfUneven() {
        guard maySplit, choosesGroupSizes, memory.grain.shardWeightMax == .infinity,
            situation.observations.sizes.isSettled, layout.holders.allSatisfy({ hosts[$0].isUp }),
            let host = layout.holders.first(where: { deviation($0) > Shares.tolerance + Shares.slack }),
            !groups.contains(where: { $0.isBusy || $0.isSplitting }), bestMove(where: keepsZones) == nil,
            let share = layout.holders.map({ hosts[$0].share }).min()
        else { return }
        // A group of this weight is light enough to move between any two nodes whose loads differ by more than the
        // tolerance.
        let weight = (share * Shares.tolerance / Assignment.gapMin).binade
        // Splits cannot be undone, so if an etcd keyspace causes the imbalance, divide groups but do not split shards.
        let shardWeight = situation.observations.sizes.hasHeavyKeyspace ? .greatestFiniteMagnitude : weight
        memory.grain = DriverMemory.Grain(shardWeightMax: shardWeight, groupWeightMax: weight)
        wait(.bytes, "\(shareText(host)), so the nodes need smaller groups")
    }

    private func deviation(_ host: Int) -> Double { abs(hosts[host].load - hosts[host].share) / hosts[host].share }

    /// Starts other moves while the best move is blocked.
    ///
    /// A move qualifies if its source and target differ in load at least as much as those of the best move. It also
    /// qualifies if neither node would overshoot its fair share. Any other move might have to be undone later.
    private mutating func takeAlternatives(to best: Move) {
        let bestGap = gap(of: best)
        func qualifies(_ move: Move) -> Bool {
            !groups[move.group].isBusy && (isSure(move) || gap(of: move) >= bestGap) && isAllowed(move)
                && obstacle(to: move) == nil
        }
        for target in liveHoldersByLoad {
            while canReceive(target, cost: 1, for: .bytes), let move = bestMove(to: [target], where: qualifies) {
                take(move)
            }
        }
    }

    private var liveHoldersByLoad: [Int] {
        let loads = hosts.map(\.load)
        return layout.holders.filter { hosts[$0].isUp }.ordered { loads[$0] < loads[$1] }
    }

    private mutating func take(_ move: Move) {
        let reason = "\(shareText(move.target)), and \(shareText(move.source))"
        send(move.group, from: move.source, to: move.target, .bytes, reason)
    }

    private func shareText(_ host: Int) -> String {
        "node \(hosts[host].id) has \(Words.percent(hosts[host].load, of: hosts[host].share)) of its share"
    }

    /// Finds the best move that satisfies the predicate and improves the balance.
    ///
    /// It prefers the emptiest target, then the fullest source, and then the largest group.
    private func bestMove(to targets: [Int]? = nil, where passes: (Move) -> Bool) -> Move? {
        let tolerance = loadTolerance
        let ascending = liveHoldersByLoad
        for target in targets ?? ascending {
            for source in ascending.reversed() {
                let gap = hosts[source].load - hosts[target].load
                guard gap > hosts[target].share * tolerance else { break }
                var (best, bestWeight): (Move?, Double) = (nil, 0)
                for group in hosts[source].groups {
                    let weight = groups[group].weight
                    guard weight > bestWeight, gap >= weight * Assignment.gapMin,
                        !groups[group].voters.contains(target), passes((group, source, target))
                    else { continue }
                    (best, bestWeight) = ((group, source, target), weight)
                }
                if let best { return best }
            }
        }
        return nil
    }

    private func gap(of move: Move) -> Double { hosts[move.source].load - hosts[move.target].load }

    private func keepsZones(_ move: Move) -> Bool {
        let voters = groups[move.group].voters
        return layout.zoneGain(voters, from: move.source, to: move.target) >= 0
            && !layout.leavesPreferredZones(voters, from: move.source, to: move.target)
    }

    private func hasRoom(_ move: Move) -> Bool {
        hosts[move.target].hasRoom(for: groups[move.group].bytes, upTo: Layout.fillMax)
    }

    private func isAllowed(_ move: Move) -> Bool {
        let group = groups[move.group]
        // While splits are pending, skip moves that overshoot a node's share. Such moves would be partly undone after
        // the splits.
        guard !awaitsSmallerGroups || isSure(move) else { return false }
        return keepsZones(move) && hasRoom(move) && !group.isPinned && memory.restingSince[group.id] == nil
            && !group.voters.contains { hosts[$0].isLost }
    }

    private func isSure(_ move: Move) -> Bool {
        let weight = groups[move.group].weight - Shares.slack
        return hosts[move.source].load - weight >= hosts[move.source].share
            && hosts[move.target].load + weight <= hosts[move.target].share
    }

    private func obstacle(to move: Move) -> String? {
        if groups[move.group].isSplitting { return Self.splittingText }
        return obstacle(to: move.group, reaching: move.target, for: .bytes)
            ?? (groups[move.group].isHealthy ? nil : "not all its replicas have caught up")
    }

    /// Explains why the remaining imbalance is not corrected.
    private mutating func explainImbalance() {
        if let move = bestMove(where: keepsZones) {
            let (group, state) = (groups[move.group], shareText(move.target))
            if !hasRoom(move) {
                remarks[.bytes] = "\(state), but \(hosts[move.target].fillText): disks win over bytes"
            } else if group.isPinned {
                remarks[.bytes] = "\(state), but group \(group.id) is pinned: pins win over bytes"
            } else if let since = memory.restingSince[group.id] {
                let left = Words.time(situation.settings.restAfterMoveNanoseconds - (situation.now - since))
                let text = "\(state), but group \(group.id) rests for another \(left) (placement.rest_after_move)"
                explain(.bytes, isBlocked: false, text)
            } else {
                block(.bytes, "\(state), but group \(group.id) must be repaired first")
            }
        } else if let move = bestMove(where: { _ in true }) {
            let (source, target) = (hosts[move.source], hosts[move.target])
            let isPreference = layout.zoneGain(groups[move.group].voters, from: move.source, to: move.target) >= 0
            let cause = isPreference ? "zone \(source.zoneName) is preferred" : "zone \(target.zoneName) has more nodes"
            remarks[.bytes] =
                "node \(target.id) has \(Words.percent(target.load, of: source.load)) of the share of node \(source.id),"
                + " because \(cause): zones win over bytes"
        } else if let worst = layout.holders.max(by: { deviation($0) < deviation($1) }),
            deviation(worst) > Shares.tolerance
        {
            let cause =
                !hosts[worst].isUp
                ? "it is unreachable"
                : !situation.observations.sizes.isSettled
                    ? "the sizes of the shards are still being measured"
                    : situation.settings.divide == .never
                        ? "placement.divide is never" : "no group is small enough to improve that"
            remarks[.bytes] = "\(shareText(worst)), but \(cause)"
        }
    }
}

import KVBase
import KVController
import KVShard

// Judges a cut by the rules that every state of a running cluster obeys. If the standby's table of causes lacked a
// row, some cut would break one of these rules.

extension SiteHistory {
    /// Describes why a cluster could not continue from this cut with whole transactions; nil if it could.
    func flaw(of given: Cut) -> String? {
        let cut = completed(given)
        return flawOfShards(in: cut) ?? rounds.lazy.compactMap { Self.flaw(of: $0, in: cut) }.first
    }

    /// Names an entry that was applied before `time`, and that the cut lacks.
    func entry(before time: UInt64, missingFrom given: Cut) -> String? {
        let cut = completed(given)
        for group in times.keys.sorted() {
            let next = cut[group, default: 0] + 1
            guard let applied = times[group]?[next], applied < time else { continue }
            return "entry \(next) of group \(group), from \(applied / 1_000_000) ms"
        }
        return nil
    }

    /// Whether a group has given up the data of a slot by the cut.
    func hasPassedOn(_ slot: Slot, from group: GroupID, within cut: Cut) -> Bool {
        // A group may be removed before it has released its frozen shards.
        let isRemoved = controller.value(at: cut[.controller] ?? 0).map {
            group < $0.nextGroup && $0.groups[group] == nil
        }
        let held = slots[group]?.value(at: cut[group] ?? 0) ?? []
        return isRemoved == true || !held.contains { $0.contains(Int(slot.rawValue)) }
    }

    /// Whether a round holds a lock at the cut that it has used, or will use, for writes.
    func hasOpenRound(at given: Cut) -> Bool {
        let cut = completed(given)
        return rounds.contains { round in
            round.decision?.locks.contains { $0.isWithin(cut) } == true
                && round.locks.keys.contains { round.finishes[$0]?.isWithin(cut) != true }
        }
    }

    private static func flaw(of round: Round, in cut: Cut) -> String? {
        if let decision = round.decision, decision.at.isWithin(cut) {
            guard let lock = decision.locks.first(where: { !$0.isWithin(cut) }) else { return nil }
            return "round \(round.id) is decided at \(decision.at), without its lock at \(lock)"
        }
        guard let shard = round.finishes.filter({ $0.value.isWithin(cut) }).keys.min() else { return nil }
        return
            "shard \(shard) has the writes of round \(round.id), without the decision at \(round.decision?.at as Any)"
    }

    private func flawOfShards(in cut: Cut) -> String? {
        guard let state = controller.value(at: cut[.controller] ?? 0), let map = state.shardMap else { return nil }
        var copies: [ShardID: [GroupID: ShardHolding]] = [:]
        for (group, index) in cut where index > 0 && (state.groups[group] != nil || group >= state.nextGroup) {
            for (shard, holding) in tablets[group]?.value(at: index) ?? [:] {
                copies[shard, default: [:]][group] = holding
            }
        }
        for shard in map.ranges.shards {
            guard let flaw = Self.flaw(of: shard, copies[shard] ?? [:], map.owner(of: shard), state) else { continue }
            return
                "shard \(shard) \(flaw): group 0 has \(map.owner(of: shard)), and the tablets are \(copies[shard] ?? [:])"
        }
        return nil
    }

    private static func flaw(
        of shard: ShardID,
        _ copies: [GroupID: ShardHolding],
        _ owner: ShardMap.Owner,
        _ state: ControllerState
    ) -> String? {
        guard let newest = copies.values.map(\.epoch).max(),
            copies.values.contains(where: { $0.epoch == newest && !$0.isReleased })
        else { return "has lost its newest data" }
        if copies.contains(where: { !$0.value.isFrozen && $0.key != owner.group }) { return "is served by a stranger" }
        let isPlanned = state.moves[shard] != nil || state.plannedSplit?.shard == shard
        if newest > (isPlanned ? owner.epoch.next : owner.epoch) { return "is ahead of group 0" }
        guard let arrival = state.arrivals[shard] else { return nil }
        let holder = state.unsettledShards.contains(shard) ? arrival.source : owner.group
        return copies[holder]?.epoch ?? Epoch(0) < arrival.epoch ? "is behind group 0 in group \(holder)" : nil
    }
}

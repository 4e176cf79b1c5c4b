package import KVBase
package import KVStorage

/// Measures a group's keys and chooses those to evict, in bounded steps on a worker.
///
/// It only proposes: replicas remove a key when they apply the logged eviction. See docs/design/eviction.md.
///
/// SENDABLE: the leader runs one step at a time, and does not touch the evictor meanwhile.
package final class Evictor: @unchecked Sendable {
    package struct EvictionStep: Sendable {
        package var rules: EvictionRules
        /// Snapshots of the served shards in ascending order, taken right after the last of `changes` was applied.
        package var shards: [PinnedShard<Tablet>]
        package var changes: SizeChangeLog.Changes
        /// A scope without a quota is only measured.
        package var quotas: [EvictionScope: EvictionQuota] = [:]
        /// The size of the keys whose evictions are not applied yet.
        package var evictingBytes: [EvictionScope: UInt64] = [:]
        /// The work budget for measuring, and for each scope's search, in the units of `WorkBudget`.
        package var workMax = 8_192

        package init(_ rules: EvictionRules, _ shards: [PinnedShard<Tablet>], _ changes: SizeChangeLog.Changes) {
            (self.rules, self.shards, self.changes) = (rules, shards, changes)
        }
    }

    package struct Outcome: Sendable {
        /// The sizes of the scopes in each shard.
        ///
        /// They exclude keys whose eviction is in flight, so that no other group evicts for the same excess.
        package var sizes: [ShardSize] = []
        package var removals: [EvictionScope: Removals] = [:]
        /// Whether another step should follow immediately.
        package var hasWorkLeft = false
    }

    private struct Scope {
        var rule: EvictionRule
        let databases: DatabaseSet
        var meters: [ShardID: ShardMeter] = [:]
        var hand: EvictionHand
    }

    /// The number of rows sampled for one scope across all shards, which gives an error of about half a percent.
    private static let sampledRows = 65_536

    private let accesses: AccessTable
    private let initialShardCount: Int
    private let plantedBugs: PlantedBugs
    private var scopes: [EvictionScope: Scope] = [:]
    private var shards: [ShardID: (epoch: Epoch, slots: Range<Int>?, writes: WriteTimeline)] = [:]

    /// `shardCount` is the number of shards with which the cluster was created.
    package init(_ accesses: AccessTable, shardCount: Int, plantedBugs: PlantedBugs = []) {
        (self.accesses, self.plantedBugs) = (accesses, plantedBugs)
        initialShardCount = shardCount
    }

    @export(interface)
    package func run(_ step: EvictionStep) -> Outcome {
        follow(step.shards)
        follow(step.rules)
        note(step.changes, step.rules)
        var (outcome, budget) = (Outcome(), WorkBudget(rows: step.workMax))
        for (id, _) in step.rules.measured {
            guard var scope = scopes[id] else { continue }
            let sizes = measure(id, scope, step, &budget, &outcome)
            evict(from: id, &scope, own: sizes.reduce(ScopeSize()) { $0 + $1.size }, step, &outcome)
            var leaving = (step.evictingBytes[id] ?? 0) + (outcome.removals[id]?.freedBytes ?? 0)
            outcome.sizes += sizes.map { ShardSize($0.shard, id, $0.size.evicting(&leaving)) }
            scopes[id] = scope
        }
        return outcome
    }

    /// Forgets the shards that have left, and starts afresh with those that have arrived or were split.
    private func follow(_ pinned: [PinnedShard<Tablet>]) {
        var known = exchange(&shards, with: [:])
        // After a split, both halves continue from the same revision, so both inherit the original write timeline.
        var inherited: [ShardID: WriteTimeline] = [:]
        for lower in pinned {
            guard let old = known[lower.shard], let slots = lower.mark.slots, slots != old.slots else { continue }
            for half in pinned where half.shard == lower.shard || half.mark.slots?.lowerBound == slots.upperBound {
                inherited[half.shard] = old.writes
            }
        }
        for shard in pinned {
            var state = known.removeValue(forKey: shard.shard)
            if state?.epoch != shard.mark.epoch {
                let writes = inherited[shard.shard] ?? WriteTimeline(revision: shard.mark.revision, at: accesses.now)
                state = (shard.mark.epoch, shard.mark.slots, writes)
                for id in Array(scopes.keys) { scopes[id]?.meters[shard.shard] = nil }
            }
            state?.writes.note(revision: shard.mark.revision, at: accesses.now)
            shards[shard.shard] = state
        }
        for gone in known.keys { for id in Array(scopes.keys) { scopes[id]?.meters[gone] = nil } }
    }

    /// Adopts the current rules; a scope keeps its samples if only its limit or its policy has changed.
    private func follow(_ rules: EvictionRules) {
        var known = exchange(&scopes, with: [:])
        for (id, rule) in rules.measured {
            let databases = rules.databases(of: id)
            let kept = known.removeValue(forKey: id).flatMap { $0.databases == databases ? $0 : nil }
            let walked = plantedBugs.contains(.evictsProtectedDatabase) ? .all : databases
            var scope = kept ?? Scope(rule: rule, databases: databases, hand: EvictionHand(walked))
            if exchange(&scope.rule, with: rule) != rule { scope.hand.ruleChanged() }
            for (shard, state) in shards where scope.meters[shard] == nil {
                let rows = Self.sampledRows * (state.slots?.count ?? Slot.count / initialShardCount) / Slot.count
                scope.meters[shard] = ShardMeter(databases, rowsMax: min(max(rows, 512), 8_192))
            }
            scopes[id] = scope
        }
    }

    private func note(_ changes: SizeChangeLog.Changes, _ rules: EvictionRules) {
        let byDatabase = Database.selectable.map { scopes[rules.scope(of: $0)] }
        let countsWrites = byDatabase.map { $0?.rule.policy.order == .leastFrequentlyUsed }
        let meters = byDatabase.map { $0?.meters ?? [:] }
        for (shard, database, change) in changes.all {
            meters[database.number][shard]?.note(change, in: database)
            if countsWrites[database.number], case .written(let key) = change { accesses.noteWrite(of: key.hash) }
        }
    }

    private func measure(
        _ id: EvictionScope,
        _ scope: Scope,
        _ step: EvictionStep,
        _ budget: inout WorkBudget,
        _ outcome: inout Outcome
    ) -> [ShardSize] {
        var sizes: [ShardSize] = []
        for shard in step.shards {
            guard let meter = scope.meters[shard.shard] else { continue }
            // After a read error, the next step tries again; the tablet reports permanent damage.
            if (try? meter.measure(shard, &budget)) != nil, !meter.isComplete { outcome.hasWorkLeft = true }
            let (policy, bytes) = (scope.rule.policy, meter.sample.bytes)
            let evictable = policy.isVolatile ? meter.sample.volatileBytes : policy.evicts ? bytes : 0
            sizes.append(ShardSize(shard.shard, id, ScopeSize(bytes: bytes, evictableBytes: evictable)))
        }
        return sizes
    }

    private func evict(
        from id: EvictionScope,
        _ scope: inout Scope,
        own: ScopeSize,
        _ step: EvictionStep,
        _ outcome: inout Outcome
    ) {
        // Until all shards are measured, the samples could lack the very keys that should go first.
        guard let quota = step.quotas[id], scope.meters.values.allSatisfy(\.hasMeasuredOnce) else { return }
        let (excess, evicting) = (quota.excessBytes(own: own, scope.rule), step.evictingBytes[id] ?? 0)
        let wanted = quota.allowing(excess - min(excess, evicting))
        guard wanted > 0 else { return scope.hand.rest() }
        let seen = step.shards.compactMap { pinned -> EvictionHand.Shard? in
            guard let meter = scope.meters[pinned.shard], let writes = shards[pinned.shard]?.writes else { return nil }
            return EvictionHand.Shard(pinned: pinned, meter: meter, writes: writes)
        }
        let need = EvictionHand.Need(
            bytes: wanted,
            excessBytes: wanted + min(excess, evicting),
            evictableBytes: own.evictableBytes
        )
        let ranking = { [accesses, plantedBugs, rule = scope.rule, now = accesses.now] salt in
            KeyRanking(rule: rule, accesses: accesses, now: now, salt: salt, plantedBugs: plantedBugs)
        }
        var (removals, budget) = (Removals(), WorkBudget(rows: step.workMax))
        if scope.hand.advance(over: seen, need, ranking, &budget, into: &removals) { outcome.hasWorkLeft = true }
        outcome.removals[id] = removals
    }
}

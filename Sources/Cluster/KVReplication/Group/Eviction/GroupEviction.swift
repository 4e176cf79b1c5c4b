package import KVBase
import KVEnvironment
import KVRaft
package import KVShard
package import KVStorage

/// Runs a leader's `Evictor` on a worker, and logs the evictions that the evictor chooses.
///
/// An instance belongs to a `LeaderTerm`, and lasts no longer than that term.
///
/// SENDABLE: touched on the home scheduler only.
package final class GroupEviction: @unchecked Sendable {
    /// A step starts once `1 / stepsPerLimit` of the smallest limit has been written, or `rowsPerStep` rows.
    private static let stepsPerLimit: UInt64 = 256
    private static let rowsPerStep = 16_384
    /// If more row changes than this wait for the worker, they are dropped and the group is measured from scratch.
    private static let pendingRowsMax = 1 << 20
    /// The limit on the bytes of eviction commands that are queued, or logged but not yet applied.
    ///
    /// The limit is needed because clients' writes queue behind these commands.
    private static let windowBytes = 1 << 20

    private unowned let group: GroupReplica
    private let shards: ShardGroupMachine
    private let accesses: AccessTable
    private let shardCount: Int
    private let changes = SizeChangeLog()
    private var evictor: Evictor
    private var rules = EvictionRules()
    private var bytesPerStep = 0
    private var quotas: [EvictionScope: EvictionQuota] = [:]
    /// The shards that were counted as this group's when `quotas` was computed.
    ///
    /// Any other shard may still count toward another group's quota. While the group serves such a shard, it chooses no
    /// keys to evict.
    private var reportedShards: Set<ShardID> = []
    /// The monotonic time until which the rules count as current; no evictions are proposed after that time.
    private var confirmedUntil: UInt64 = 0
    private var queues: [EvictionScope: RemovalQueue] = [:]
    private var isRunning = false
    private var isStepDue = false
    /// The sizes of this group's shards under the present rules, as of the last step.
    package private(set) var sizes: [ShardSize] = []

    fileprivate init(_ group: GroupReplica, _ shards: ShardGroupMachine, _ accesses: AccessTable, shardCount: Int) {
        (self.group, self.shards, self.accesses, self.shardCount) = (group, shards, accesses, shardCount)
        evictor = Evictor(accesses, shardCount: shardCount, plantedBugs: group.settings.plantedBugs)
        shards.sizeChanges = changes
    }

    fileprivate var isCurrent: Bool { group.isLeader && !group.isQuarantined && shards.sizeChanges === changes }

    fileprivate func follow(_ next: EvictionRules) {
        if exchange(&rules, with: next) != next {
            (quotas, sizes) = ([:], [])
            for scope in Array(queues.keys) { queues[scope]?.dropWaiting() }
            // Add databases to the tracked set, but remove none. The evictor still has samples of the old databases,
            // and the next rules might need those samples.
            changes.databases.formUnion(rules.measuredDatabases)
            bytesPerStep = Int(max(1, min((rules.smallestLimit ?? .max) / Self.stepsPerLimit, 64 << 20)))
        }
        isStepDue = true
        advance()
    }

    /// Computes this group's quotas from the cluster-wide `totals`, which include the sizes that it has `reported`.
    package func note(_ totals: [EvictionScope: ScopeSize], reported: [ShardSize], confirmedUntil: UInt64) {
        assert(group.host.home.isCurrentOrIdle)
        (self.confirmedUntil, reportedShards) = (confirmedUntil, Set(reported.map(\.shard)))
        for (scope, rule) in rules.measured {
            let own = reported.filter { $0.scope == scope }.reduce(ScopeSize()) { $0 + $1.size }
            let quota = EvictionQuota(own: own, total: totals[scope] ?? own, rule)
            quotas[scope] = quota
            if quota.excessBytes(own: own, rule) > 0 { isStepDue = true }
        }
        advance()
    }

    /// Proposes the chosen evictions, and starts the next step if one is due.
    func advance() {
        assert(group.host.home.isCurrentOrIdle)
        guard isCurrent else { return group.eviction === self ? group.endEviction() : () }
        accesses.advance(toNanoseconds: group.host.clock.monotonicNanoseconds)
        for scope in Array(queues.keys) {
            while queues[scope]?.takeApplied(through: group.core.log.applied) != nil {}
            if queues[scope]?.cost == 0 { queues[scope] = nil }
        }
        if !group.executorHoldsWrites { proposeEvictions() }
        if changes.pending.count > Self.pendingRowsMax {
            _ = changes.take()
            evictor = Evictor(accesses, shardCount: shardCount, plantedBugs: group.settings.plantedBugs)
        }
        let hasRoom = queues.values.reduce(0) { $0 + $1.cost } < Self.windowBytes
        let isDue = hasRoom && (isStepDue || changes.pending.bytes >= bytesPerStep)
        if !isRunning, isDue || changes.pending.count >= Self.rowsPerStep { beginStep(mayEvict: hasRoom) }
    }

    private var isConfirmed: Bool { group.host.clock.monotonicNanoseconds < confirmedUntil }

    func proposeEvictions() {
        assert(group.host.home.isCurrentOrIdle)
        guard !queues.isEmpty, isCurrent, isConfirmed else { return }
        for scope in queues.keys.ordered() {
            while let payload = queues[scope]?.nextPayload,
                let index = group.leaderTerm?.propose(removals: payload, in: group)
            {
                queues[scope]?.proposed(at: index)
            }
        }
    }

    private func beginStep(mayEvict: Bool) {
        (isRunning, isStepDue) = (true, isStepDue && !mayEvict)
        let served = shards.pin().filter { shards.serves($0.shard, $0.mark.epoch) }
        var step = Evictor.EvictionStep(rules, served, changes.take())
        // In this step, the evictor forgets the databases that the rules no longer measure, so stop tracking their
        // changes.
        changes.databases = rules.measuredDatabases
        if mayEvict, isConfirmed, reportedShards.isSuperset(of: served.map(\.shard)) { step.quotas = quotas }
        step.evictingBytes = queues.mapValues(\.freedBytes)
        group.host.sweepers.submit { [weak group, weak self, home = group.host.home, evictor, step] in
            let outcome = evictor.run(step)
            home.execute { [weak group, weak self, rules = step.rules] in
                guard let group else { return }
                withExtendedLifetime(group) { self?.endStep(outcome, under: rules) }
            }
        }
    }

    private func endStep(_ outcome: Evictor.Outcome, under used: EvictionRules) {
        isRunning = false
        if outcome.hasWorkLeft { isStepDue = true }
        if used == rules {
            sizes = outcome.sizes
            for (scope, removals) in outcome.removals where removals.cost > 0 {
                queues[scope, default: RemovalQueue()].append(removals)
                quotas[scope]?.spend(removals.freedBytes)
            }
        }
        advance()
    }
}

extension GroupReplica {
    /// Nil unless this replica leads and the cluster has eviction rules.
    package var eviction: GroupEviction? { leaderTerm?.eviction }

    /// Starts, continues or ends the leader's eviction; call it several times a second, and when the rules change.
    ///
    /// `shardCount` is the number of shards with which the cluster was created.
    package func enforce(_ rules: EvictionRules, _ accesses: AccessTable, shardCount: Int) {
        assert(host.home.isCurrentOrIdle)
        if eviction?.isCurrent == false { endEviction() }
        // Until a new leader has applied the entries of earlier terms, it would choose keys from an outdated state.
        guard !rules.measured.isEmpty, hasAppliedItsTerm, let shards = workingShards else { return endEviction() }
        if eviction == nil { leaderTerm?.eviction = GroupEviction(self, shards, accesses, shardCount: shardCount) }
        eviction?.follow(rules)
    }

    func endEviction() {
        guard leaderTerm?.eviction.take() != nil else { return }
        shards?.sizeChanges = nil
    }
}

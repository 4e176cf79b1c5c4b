package import KVBase
import KVController
import KVEnvironment
package import KVNodeCore
package import KVReplication
import KVRequests
import KVService
import KVShard
import KVStorage
import Synchronization

/// Passes the eviction rules to the groups that this node leads, and exchanges sizes with the leader of group 0.
///
/// A node's copy of the rules may be outdated, for example after a restart. The node therefore evicts keys only if the
/// leader of group 0 has recently confirmed those rules.
///
/// SENDABLE: touched on the home scheduler only, except for `published`.
package final class EvictionKeeper: @unchecked Sendable {
    /// How long a confirmation of the rules is valid, counted from the moment that this node requested it.
    static let confirmationNanoseconds: UInt64 = 2_000_000_000

    private struct Published {
        var status = EvictionStatus()
        var observers: [@Sendable (EvictionStatus) -> Void] = []
    }

    private let core: NodeCore

    private let published = Mutex(Published())
    /// The latest totals for the present rules.
    private var totals = SizeTotals(generation: 0)
    private var confirmedUntil: UInt64 = 0
    private var isReporting = false
    /// Used only while this node leads group 0.
    private(set) var board = SizeBoard()

    init(_ core: NodeCore) {
        self.core = core
    }

    private var setting: EvictionSetting { core.controller.state.eviction }

    var status: EvictionStatus { published.withLock { $0.status } }

    func observe(_ observer: @escaping @Sendable (EvictionStatus) -> Void) {
        published.withLock { $0.observers.append(observer) }
        observer(status)
    }

    /// Whether a scope is above its limit and has keys that can be evicted; sizes should then be exchanged more often.
    package var isEvicting: Bool {
        totals.sizes.contains { scope, size in
            setting.rules[scope].map { $0.bytesMax > 0 && size.bytes > $0.bytesMax && size.evictableBytes > 0 } ?? false
        }
    }

    /// Enforces the rules and reports the sizes; call it several times a second, and when group 0's state changes.
    package func pursueRules(in visited: [GroupReplica]? = nil) {
        assert(core.home.isCurrentOrIdle)
        guard setting.generation > 0 else { return }
        let accesses = core.storage.shared.accesses
        core.storage.shared.savesSpace = setting.rules.all.contains { $0.rule.policy.evicts && $0.rule.bytesMax > 0 }
        accesses.advance(toNanoseconds: core.clock.monotonicNanoseconds)
        core.groups.leadersWatchReads = setting.rules.all.contains(where: \.rule.policy.watchesReads)
        accesses.watchReads(core.groups.leadersWatchReads)
        for group in visited ?? core.groups.sorted where group.id != .controller {
            group.enforce(setting.rules, accesses, shardCount: core.cluster.shardMap.ranges.initialCount)
        }
        publish()
        if !setting.rules.measured.isEmpty || totals.generation != setting.generation { report() }
    }

    /// Tells the protocol servers about the rules and the sizes.
    package func publish() {
        assert(core.home.isCurrentOrIdle)
        var status = EvictionStatus()
        status.rules = setting.rules
        if totals.generation == setting.generation, core.clock.monotonicNanoseconds < confirmedUntil {
            for (scope, rule) in setting.rules.measured {
                let size = totals.sizes[scope] ?? ScopeSize()
                status.bytes[scope] = size.bytes
                if size.isFull(under: rule) { status.full.formUnion(setting.rules.databases(of: scope)) }
            }
        }
        let observers = published.withLock { exchange(&$0.status, with: status) == status ? [] : $0.observers }
        for observer in observers { observer(status) }
    }

    /// Implements `EvictionService.boundSize`.
    func boundSize(on host: GroupHost, completion: @escaping @Sendable (UInt64?) -> Void) {
        assert(core.home.isCurrentOrIdle)
        let (home, scanners) = (host.home, host.scanners)
        ParallelBarriers.wait(for: core.groups.data, nanoseconds: Self.confirmationNanoseconds, on: home) {
            [self] _, error in
            guard error == nil, let bounds = sizeBounds else { return completion(nil) }
            scanners.submit { completion(try? bounds.reduce(0) { try $0 &+ $1.bytesMax() }) }
        }
    }

    /// One bound for each shard of the cluster; nil if this node cannot read them all.
    private var sizeBounds: [TabletSizeBound]? {
        var bounds: [TabletSizeBound] = []
        for shard in core.cluster.shardMap.ranges.shards {
            let owner = core.cluster.shardMap.owner(of: shard)
            guard core.groups[owner.group].map(core.cluster.mayRead) == true,
                let shards = core.groups.shardMachine(of: owner.group),
                shards.serves(shard, owner.epoch), let machine = shards.machine(of: shard)
            else { return nil }
            bounds.append(machine.store.sizeBound)
        }
        return bounds
    }

    // MARK: Exchanging sizes

    private func report() {
        guard !isReporting, let leader = core.cluster.controllerLeader else { return }
        isReporting = true
        let reported = core.groups.data.compactMap { group in group.eviction.map { (group: group.id, sizes: $0.sizes) }
        }
        let report = SizeReport(generation: setting.generation, sizes: reported.flatMap(\.sizes))
        let until = core.clock.monotonicNanoseconds + Self.confirmationNanoseconds
        core.calls.call(leader, .sizes, report.encoded, timeoutNanoseconds: Self.confirmationNanoseconds / 4) {
            [weak self] answer in
            guard let self else { return }
            isReporting = false
            guard report.generation == setting.generation else { return pursueRules() }
            guard let answered = try? SizeTotals(decoding: answer.get()), answered.generation == report.generation
            else { return }
            (totals, confirmedUntil) = (answered, until)
            for (group, sizes) in reported {
                core.groups[group]?.eviction?.note(totals.sizes, reported: sizes, confirmedUntil: until)
            }
            publish()
        }
    }

    /// The splits whose halves are in the same group, oldest first.
    ///
    /// The planned split is included, because its group may already have applied it.
    private var splitsWithinGroups: [ShardSplit] {
        guard let map = core.controller.state.shardMap else { return [] }
        let made = map.ranges.splits.filter { map.owner(of: $0.shard).group == map.owner(of: $0.upper).group }
        return made + (core.controller.state.plannedSplit.map { [$0] } ?? [])
    }

    /// Answers a node's report, once a majority has confirmed that this node still leads group 0.
    package func answer(_ report: SizeReport, from node: NodeID, reply: @escaping CallCompletion) {
        assert(core.home.isCurrentOrIdle)
        guard let group = core.groups[.controller], group.isLeader else {
            return reply(
                .failure(ServiceError(.notLeader, "node \(core.settings.node) does not lead group 0; try again"))
            )
        }
        group.barrier { [weak self] error in
            guard let self else { return }
            if let error { return reply(.failure(error)) }
            let totals = board.note(
                report,
                from: node,
                current: setting.generation,
                splits: splitsWithinGroups,
                at: core.clock.monotonicNanoseconds
            )
            reply(.success(totals.encoded))
        }
    }
}

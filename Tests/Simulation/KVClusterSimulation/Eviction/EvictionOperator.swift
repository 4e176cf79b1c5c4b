import KVBase
import KVNode
import KVRequests
import KVService
import KVSimulation

/// Keeps replacing the eviction rules, one change at a time; it repeats each change until it is acknowledged.
///
/// | database | rule |
/// |---|---|
/// | 4 | its own, which sometimes protects it |
/// | 5 | always a volatile policy |
/// | 6 | none, so it follows the general rule; that rule sometimes protects it |
/// | 7 | none, or one that protects it from the general rule |
/// | 8 | an evicting policy, with a limit that its keys never reach |
/// | all others | one that protects them, because other workloads use them |
final class EvictionOperator {
    static let caches = Array(Database.selectable[4...7])
    static let roomyDatabase = Database.selectable[8]
    static let roomyBytesMax: UInt64 = 7_200

    /// The rules that were sent last.
    private(set) var rules = EvictionRules()
    private(set) var isChanging = false
    private unowned let workload: EvictionWorkload

    private var caller: Caller { workload.caller }
    private var random: SeededRandomness { caller.random }

    init(in workload: EvictionWorkload) { self.workload = workload }

    /// Changes the rules now and then, until the clients are stopped.
    func work() {
        guard !caller.isStopped else { return }
        change(mayProtect: !rules.isEmpty) { [self] in
            caller.cluster.world.after(UInt64(random.below(3_000_000_000))) { [self] in work() }
        }
    }

    /// Chooses new rules; unless `mayProtect` is true, they evict from all caches.
    func change(mayProtect: Bool, then next: @escaping () -> Void) {
        let former = exchange(&rules, with: randomRules(mayProtect: mayProtect))
        workload.ledger.ordered(rules)
        isChanging = true
        send(rules) { [self] in
            workload.ledger.acknowledged(in: caller.cluster)
            workload.count(.rulesChanged)
            if Self.caches.contains(where: { former.evicts($0) && !rules.evicts($0) }) { workload.count(.protected) }
            isChanging = false
            next()
        }
    }

    private func send(_ rules: EvictionRules, then next: @escaping () -> Void) {
        caller.ask { node, done in
            node.eviction?.changeRules({ $0 = rules }, completion: done)
        } then: { [self] (answer: ServiceError??) in
            if case .some(.none) = answer { return next() }
            if case .some(.some(let error)) = answer { caller.judge(error, mayBeInvalid: false) }
            caller.cluster.world.after(100_000_000) { [self] in send(rules, then: next) }
        }
    }

    private func randomRules(mayProtect: Bool) -> EvictionRules {
        let evicting = EvictionPolicy.allCases.filter(\.evicts)
        func cache(_ policies: [EvictionPolicy]) -> EvictionRule {
            EvictionRule(policies[random.below(policies.count)], bytesMax: UInt64(6_000 + random.below(10_000)))
        }
        func protects() -> Bool { mayProtect && random.chance(0.35) }
        let protection = [
            EvictionRule(.noEviction, bytesMax: 0), EvictionRule(.noEviction, bytesMax: 1_000),
            EvictionRule(.allKeysLRU, bytesMax: 0),
        ][random.below(3)]
        var rules = EvictionRules()
        for database in Database.selectable { rules[EvictionScope(database)] = EvictionRule(.noEviction, bytesMax: 0) }
        let scopes = Self.caches.map { EvictionScope($0) }
        rules[scopes[0]] = protects() ? protection : cache(evicting)
        rules[scopes[1]] = cache(evicting.filter(\.isVolatile))
        rules[scopes[2]] = nil
        rules[scopes[3]] = protects() ? protection : nil
        rules[.general] = protects() ? nil : cache(evicting)
        rules[EvictionScope(Self.roomyDatabase)] = EvictionRule(cache(evicting).policy, bytesMax: Self.roomyBytesMax)
        return rules
    }
}

extension EvictionRules {
    fileprivate func evicts(_ database: Database) -> Bool {
        self[scope(of: database)].map { $0.policy.evicts && $0.bytesMax > 0 } ?? false
    }
}

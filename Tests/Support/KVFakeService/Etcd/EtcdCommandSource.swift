import KVBase
package import KVEtcd

/// Makes random commands that often refer to a model's existing keys, leases and revisions.
package struct EtcdCommandSource {
    /// Keys that are prefixes of each other, with the bytes that row keys escape.
    private static let keys: [[UInt8]] = [
        [0], [0, 0], [97], [97, 0], [97, 0, 255], [97, 1], [97, 255], [98], [98, 47, 1], [98, 47, 2], [255],
        [255, 255],
    ]

    private let model: EtcdModel
    private let below: (Int) -> Int

    /// `below` returns a random number under its argument.
    package init(for model: EtcdModel, below: @escaping (Int) -> Int) { (self.model, self.below) = (model, below) }

    /// A command that passes the checks which need no data; leases with odd ids are left to expire.
    package func command(newLease: Int64) -> EtcdCommand {
        switch below(60) {
        case 0: return .compact(revision: revision(), isPhysical: oneIn(8))
        case 1...3 where model.leases.count < 8: return .grant(lease: newLease, seconds: Int64(below(4)))
        case 4, 5: return .renew(lease: lease() & ~1)
        case 6: return .revoke(lease: lease() & ~1)
        case 7, 8: return .timeToLive(lease: lease(), withKeys: oneIn(2))
        case 9: return .leases
        default:
            let step = step(depth: 0)
            return (try? step.check(EtcdLimits())) == nil ? command(newLease: newLease) : .step(step)
        }
    }

    package func watch() -> EtcdWatch {
        let keys = keys()
        var watch = EtcdWatch(keys.isEmpty ? .everything : keys, from: pick([0, revision(), model.revision + 3]))
        (watch.wantsPrevious, watch.wantsProgress, watch.acceptsFragments) = (oneIn(2), oneIn(2), oneIn(2))
        (watch.omitsPuts, watch.omitsDeletions) = (oneIn(8), oneIn(8))
        return watch
    }

    private func step(depth: Int) -> EtcdStep {
        switch below(depth < 2 ? 14 : 10) {
        case 0...3: return .range(range())
        case 4...8:
            var put = EtcdPut(pick(Self.keys), [])
            (put.returnsPrevious, put.keepsValue, put.keepsLease) = (oneIn(2), oneIn(12), oneIn(12))
            if !put.keepsValue { put.value = value() }
            if !put.keepsLease, oneIn(3) { put.lease = lease() }
            return .put(put)
        case 9: return .delete(keys(), returnsPrevious: oneIn(2))
        default:
            let branches = (0..<2).map { _ in (0..<below(4)).map { _ in step(depth: depth + 1) } }
            let comparisons = (0..<below(3)).map { _ in comparison() }
            return .transaction(EtcdTransaction(if: comparisons, then: branches[0], else: branches[1]))
        }
    }

    private func range() -> EtcdRange {
        var range = EtcdRange(keys())
        (range.limit, range.revision) = (pick([0, 0, 1, 2, 3, -1, .max]), oneIn(2) ? 0 : revision())
        (range.isSerializable, range.isKeysOnly, range.isCountOnly) = (oneIn(3), oneIn(5), oneIn(8))
        if oneIn(3) {
            range.order = pick([.none, .ascending, .descending])
            range.target = pick([.key, .version, .createRevision, .modRevision, .value])
        }
        if oneIn(12) { range.modRevisionMin = revision() }
        if oneIn(12) { range.modRevisionMax = revision() }
        if oneIn(12) { range.createRevisionMin = revision() }
        if oneIn(12) { range.createRevisionMax = revision() }
        return range
    }

    private func comparison() -> EtcdComparison {
        let keys = keys()
        let near = model.present[keys.key] ?? EtcdRevision.Version(key: [])
        let operands: [(EtcdComparison.Target, Int64)] = [
            (.version, near.version), (.createRevision, near.created), (.modRevision, near.place.revision),
            (.lease, near.lease), (.value, 0),
        ]
        let (target, number) = pick(operands)
        let relation: EtcdComparison.Relation = pick([.equal, .greater, .less, .notEqual])
        return EtcdComparison(
            keys,
            target,
            relation,
            number &+ pick([0, 0, 1, -1]),
            value: pick([near.value, value()])
        )
    }

    private func keys() -> EtcdKeyRange {
        switch below(8) {
        case 0: .everything
        case 1: EtcdKeyRange(prefix: pick(Self.keys))
        case 2...4: EtcdKeyRange(pick(Self.keys), end: pick(Self.keys))
        default: EtcdKeyRange(pick(Self.keys))
        }
    }

    private func revision() -> Int64 {
        max(0, oneIn(4) ? model.compacted - Int64(below(2)) : model.revision + 1 - Int64(below(30)))
    }

    private func value() -> [UInt8] { [UInt8](repeating: UInt8(below(256)), count: pick([0, 1, 2, 3, 20, 130])) }
    private func lease() -> Int64 { pick(model.leases.keys.ordered() + [.min]) }
    private func oneIn(_ count: Int) -> Bool { below(count) == 0 }
    private func pick<Item>(_ items: [Item]) -> Item { items[below(items.count)] }
}

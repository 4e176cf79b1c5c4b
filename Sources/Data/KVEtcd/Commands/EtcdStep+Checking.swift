// The checks that need no data. They run in etcd's order, so that a request with two faults gets the same error as in
// etcd.

extension EtcdStep {
    /// Stands in for an operation that no step can express, such as an empty one.
    ///
    /// `check` refuses it with `keyNotFound`, so it is never stored or sent. Clients cannot set `knownCount`, so no
    /// real request equals the placeholder.
    package static var placeholder: EtcdStep {
        var range = EtcdRange(EtcdKeyRange([]))
        range.knownCount = -1
        return .range(range)
    }

    package func check(_ limits: EtcdLimits) throws(EtcdRefusal) {
        try check(operationsMax: limits.operationsMax, depth: 0)
        guard case .transaction(let transaction) = self else { return }
        for branch in [transaction.success, transaction.failure] where !branch.isTrivial { _ = try WrittenKeys(branch) }
    }

    private func check(operationsMax: Int, depth: Int) throws(EtcdRefusal) {
        switch self {
        case .range(let range): if range.keys.key.isEmpty { throw self == .placeholder ? .keyNotFound : .emptyKey }
        case .delete(let keys, _): if keys.key.isEmpty { throw .emptyKey }
        case .put(let put):
            if put.key.isEmpty { throw .emptyKey }
            if put.keepsValue, !put.value.isEmpty { throw .valueProvided }
            if put.keepsLease, put.lease != 0 { throw .leaseProvided }
        case .transaction(let inner):
            let count = max(inner.comparisons.count, inner.success.count, inner.failure.count)
            guard count <= operationsMax, depth < EtcdLimits.depthMax else { throw .tooManyOperations }
            if inner.comparisons.contains(where: { $0.keys.key.isEmpty }) { throw .emptyKey }
            for step in inner.success { try step.check(operationsMax: operationsMax - count, depth: depth + 1) }
            for step in inner.failure { try step.check(operationsMax: operationsMax - count, depth: depth + 1) }
        }
    }
}

extension [EtcdStep] {
    fileprivate var isTrivial: Bool { if case .transaction = first { false } else { count < 2 } }
}

/// The keys that a branch may write, collected to refuse a branch that writes a key twice.
///
/// As in etcd, the check ignores deletions without an upper bound, and deletions in a later nested transaction. One
/// revision can therefore still change a key twice.
private struct WrittenKeys {
    /// Bounds the time of the check, which compares each put with each deleted range.
    private static let pairsMax = 1 << 22

    private var put: Set<[UInt8]> = []
    private var deletedKeys: Set<[UInt8]> = []
    private var deletedRanges: [EtcdKeyRange] = []

    init(_ branch: [EtcdStep]) throws(EtcdRefusal) {
        for case .delete(let keys, _) in branch where keys.limit != nil {
            if keys.isSingle { deletedKeys.insert(keys.key) } else { deletedRanges.append(keys) }
        }
        for case .transaction(let inner) in branch {
            let (success, failure) = (try WrittenKeys(inner.success), try WrittenKeys(inner.failure))
            for key in success.put.union(failure.put) { try add(key) }
            deletedKeys.formUnion(success.deletedKeys.union(failure.deletedKeys))
            deletedRanges += success.deletedRanges + failure.deletedRanges
        }
        for case .put(let step) in branch { try add(step.key) }
    }

    private mutating func add(_ key: [UInt8]) throws(EtcdRefusal) {
        guard put.count * deletedRanges.count <= Self.pairsMax else { throw .tooManyOperations }
        guard put.insert(key).inserted, !deletedKeys.contains(key), !deletedRanges.contains(where: { $0.contains(key) })
        else { throw .duplicateKey }
    }
}

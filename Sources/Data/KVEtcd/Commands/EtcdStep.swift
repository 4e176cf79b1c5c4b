/// A call of etcd's KV service, alone or inside a transaction.
package enum EtcdStep: Equatable, Sendable {
    case range(EtcdRange)
    case put(EtcdPut)
    case delete(EtcdKeyRange, returnsPrevious: Bool)
    case transaction(EtcdTransaction)

    /// Whether this step or one in any branch inside it satisfies `predicate`.
    package func contains(where predicate: (EtcdStep) -> Bool) -> Bool {
        if predicate(self) { return true }
        guard case .transaction(let inner) = self else { return false }
        return inner.success.contains { $0.contains(where: predicate) }
            || inner.failure.contains { $0.contains(where: predicate) }
    }

    var hasPut: Bool { contains { if case .put = $0 { true } else { false } } }
    var hasDelete: Bool { contains { if case .delete = $0 { true } else { false } } }

    func hasRange(isSerializable: Bool) -> Bool {
        contains { if case .range(let range) = $0 { range.isSerializable == isSerializable } else { false } }
    }
}

/// etcd's `RangeRequest`; a number that is 0 sets no bound.
package struct EtcdRange: Equatable, Sendable {
    package enum Order: UInt8, Sendable { case none, ascending, descending }
    package enum Target: UInt8, Sendable { case key, version, createRevision, modRevision, value }

    package var keys: EtcdKeyRange
    package var limit: Int64 = 0
    package var revision: Int64 = 0
    package var order = Order.none
    package var target = Target.key
    package var isSerializable = false
    package var isKeysOnly = false
    package var isCountOnly = false
    package var modRevisionMin: Int64 = 0
    package var modRevisionMax: Int64 = 0
    package var createRevisionMin: Int64 = 0
    package var createRevisionMax: Int64 = 0
    /// The count to report, if an earlier page has already found it.
    package var knownCount: Int64?

    package init(_ keys: EtcdKeyRange) { self.keys = keys }

    var hasFilter: Bool { modRevisionMin | modRevisionMax | createRevisionMin | createRevisionMax != 0 }
    var isInKeyOrder: Bool { target == .key && order != .descending }

    func admits(_ head: EtcdHead) -> Bool {
        head.place.revision >= modRevisionMin && (modRevisionMax == 0 || head.place.revision <= modRevisionMax)
            && head.createRevision >= createRevisionMin
            && (createRevisionMax == 0 || head.createRevision <= createRevisionMax)
    }
}

/// etcd's `PutRequest`.
package struct EtcdPut: Equatable, Sendable {
    package var key: [UInt8]
    package var value: [UInt8]
    package var lease: Int64
    package var returnsPrevious = false
    package var keepsValue = false
    package var keepsLease = false

    package init(_ key: [UInt8], _ value: [UInt8], lease: Int64 = 0) {
        (self.key, self.value, self.lease) = (key, value, lease)
    }
}

/// etcd's `Compare`, which must hold for every key of its range.
package struct EtcdComparison: Equatable, Sendable {
    package enum Relation: UInt8, Sendable { case equal, greater, less, notEqual }
    package enum Target: UInt8, Sendable { case version, createRevision, modRevision, value, lease }

    package var keys: EtcdKeyRange
    package var target: Target
    package var relation: Relation
    /// The operand, unless the target is the value.
    package var number: Int64
    package var value: [UInt8]

    package init(_ keys: EtcdKeyRange, _ target: Target, _ relation: Relation, _ number: Int64, value: [UInt8] = []) {
        (self.keys, self.target, self.relation, self.number, self.value) = (keys, target, relation, number, value)
    }
}

/// etcd's `TxnRequest`.
package struct EtcdTransaction: Equatable, Sendable {
    package var comparisons: [EtcdComparison]
    package var success: [EtcdStep]
    package var failure: [EtcdStep]

    package init(if comparisons: [EtcdComparison], then success: [EtcdStep], else failure: [EtcdStep] = []) {
        (self.comparisons, self.success, self.failure) = (comparisons, success, failure)
    }
}

package import KVEtcd

// Short forms of commands, for tests that spell them out.

extension EtcdStep {
    package static func set(_ key: String, _ value: String = "v", lease: Int64 = 0) -> Self {
        .put(EtcdPut(Array(key.utf8), Array(value.utf8), lease: lease))
    }

    package static func remove(_ key: String, to end: String = "") -> Self {
        .delete(EtcdKeyRange(Array(key.utf8), end: Array(end.utf8)), returnsPrevious: false)
    }

    /// Reads all keys.
    package static func list(at revision: Int64 = 0, limit: Int64 = 0, isSerializable: Bool = false) -> Self {
        var range = EtcdRange(.everything)
        (range.revision, range.limit, range.isSerializable) = (revision, limit, isSerializable)
        return .range(range)
    }

    package static func all(_ steps: [EtcdStep]) -> Self { .transaction(EtcdTransaction(if: [], then: steps)) }
}

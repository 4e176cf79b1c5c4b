package import KVBase

/// Selects the keys that a consumer watches, by name or prefix and by database.
///
/// The cluster's internal keys never match. A `flush` matches if its database does.
package struct ChangeFilter: Sendable, Equatable {
    /// Exact key names.
    package var keys: [[UInt8]]
    /// The key prefixes to watch; an empty prefix matches every key.
    package var prefixes: [[UInt8]]
    package var databases: DatabaseSet

    /// Every key of every database.
    package static let all = ChangeFilter(databases: .all)

    /// If both `keys` and `prefixes` are empty, the filter matches every key.
    package init(keys: [[UInt8]] = [], prefixes: [[UInt8]] = [], databases: DatabaseSet = DatabaseSet(.first)) {
        self.keys = keys
        self.prefixes = keys.isEmpty && prefixes.isEmpty ? [[]] : prefixes
        self.databases = databases
    }

    package func matches(name: some Collection<UInt8>, in database: Database) -> Bool {
        databases.contains(database)
            && (prefixes.contains { name.starts(with: $0) } || keys.contains { name.elementsEqual($0) })
    }

    package func matches(stored key: some RandomAccessCollection<UInt8>) -> Bool {
        matches(name: Database.name(of: key), in: Database(of: key))
    }

    package func matches(_ event: ChangeEvent) -> Bool {
        event.kind == .flush ? databases.contains(event.database) : matches(name: event.key, in: event.database)
    }

    /// Restricts the filter to keys that start with one of the `allowed` prefixes; nil if nothing would match.
    package func narrowed(to allowed: [[UInt8]]) -> ChangeFilter? {
        func isAllowed(_ name: [UInt8]) -> Bool { allowed.contains { name.starts(with: $0) } }
        let inner = allowed.filter { name in prefixes.contains { name.count > $0.count && name.starts(with: $0) } }
        var part = self
        (part.keys, part.prefixes) = (keys.filter(isAllowed), prefixes.filter(isAllowed) + inner)
        return part.keys.isEmpty && part.prefixes.isEmpty ? nil : part
    }
}

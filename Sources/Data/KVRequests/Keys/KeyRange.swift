package import KVBase

/// The stored keys from `start` up to, but not including, `end`.
package struct KeyRange: Equatable, Sendable {
    package var start: [UInt8]
    /// The exclusive upper bound, or nil if the range is unbounded.
    package var end: [UInt8]?

    package init(start: [UInt8], end: [UInt8]?) {
        self.start = start
        self.end = end
    }

    /// The keys that start with a prefix.
    package init(prefix: [UInt8]) {
        let last = prefix.lastIndex { $0 != .max }
        self.init(start: prefix, end: last.map { prefix[..<$0] + [prefix[$0] + 1] })
    }

    /// The keys that are in both ranges; nil if there are none.
    package func intersection(_ other: KeyRange) -> KeyRange? {
        let start = start.lexicographicallyPrecedes(other.start) ? other.start : start
        let end = [end, other.end].compactMap { $0 }.min { $0.lexicographicallyPrecedes($1) }
        let common = KeyRange(start: start, end: end)
        return common.ends(after: start) ? common : nil
    }

    package func contains(_ key: [UInt8]) -> Bool { !key.lexicographicallyPrecedes(start) && ends(after: key) }

    package func ends(after key: [UInt8]) -> Bool { end.map(key.lexicographicallyPrecedes) ?? true }
}

extension Database {
    /// Returns the ranges of stored keys that hold this database's keys with the given name prefix, in ascending order.
    package func ranges(ofNames prefix: [UInt8] = []) -> [KeyRange] {
        let range = KeyRange(prefix: stored(prefix))
        guard self == .first else { return [range] }
        let others = KeyRange(prefix: Self.reserved)
        let around = [KeyRange(start: [], end: others.start), KeyRange(start: others.end ?? [], end: nil)]
        return around.compactMap(range.intersection)
    }
}

extension RequestLimits {
    /// Whether a stored key is short enough; the prefix of its database does not count.
    @inline(__always)
    package func allows(key: some RandomAccessCollection<UInt8>) -> Bool {
        key.count <= keyBytesMax || (key.count <= Limits.keyBytesMax && Database.name(of: key).count <= keyBytesMax)
    }
}

extension ServiceError {
    /// The error for a name in database 0 that would be taken for a key of another database.
    package static var reservedKey: ServiceError {
        let text = "a key of database 0 cannot start with the reserved bytes \\xffkv:db:\\xff"
        return ServiceError(.badRequest, "\(text); rename the key, or use SELECT to reach another database")
    }
}

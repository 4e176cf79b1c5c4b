/// A key or a range of keys, in the form that etcd's API uses.
package struct EtcdKeyRange: Hashable, Sendable {
    package var key: [UInt8]
    /// The exclusive upper bound; empty means `key` alone, and a single zero byte means no upper bound.
    package var end: [UInt8]

    package static let everything = EtcdKeyRange([0], end: [0])

    package init(_ key: [UInt8], end: [UInt8] = []) { (self.key, self.end) = (key, end) }

    /// All keys that begin with `prefix`.
    package init(prefix: [UInt8]) {
        key = prefix.isEmpty ? [0] : prefix
        end = prefix.lastIndex { $0 < 0xff }.map { prefix[..<$0] + [prefix[$0] + 1] } ?? [0]
    }

    package var isSingle: Bool { end.isEmpty }
    package var byteCount: Int { key.count + end.count }

    /// The first key after the range; nil if the range has no end.
    package var limit: [UInt8]? { isSingle ? key + [0] : end == [0] ? nil : end }

    package var isEmpty: Bool { limit.map { !key.lexicographicallyPrecedes($0) } ?? false }

    package func contains(_ other: [UInt8]) -> Bool {
        guard !isSingle else { return other == key }
        return !other.lexicographicallyPrecedes(key) && (end == [0] || other.lexicographicallyPrecedes(end))
    }

    /// A prefix of all keys in the range.
    package var commonPrefix: [UInt8] {
        if isSingle || self == EtcdKeyRange(prefix: key) { return key }
        return end == [0] ? [] : zip(key, end).prefix { $0 == $1 }.map(\.0)
    }

    func overlaps(_ other: EtcdKeyRange) -> Bool { contains(other.key) || other.contains(key) }

    /// The smallest range that contains both ranges.
    func hull(_ other: EtcdKeyRange) -> EtcdKeyRange {
        let first = key.lexicographicallyPrecedes(other.key) ? key : other.key
        guard let own = limit, let others = other.limit else { return EtcdKeyRange(first, end: [0]) }
        return EtcdKeyRange(first, end: own.lexicographicallyPrecedes(others) ? others : own)
    }
}

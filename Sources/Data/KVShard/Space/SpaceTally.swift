import KVBase
package import KVRequests

/// Tallies the largest keys, and the space used by each key prefix, in bounded memory.
package struct SpaceTally: Sendable, Equatable {
    package struct Size: Sendable, Equatable {
        package var keyCount: UInt64
        package var bytes: UInt64

        package init(keyCount: UInt64 = 0, bytes: UInt64 = 0) { (self.keyCount, self.bytes) = (keyCount, bytes) }

        mutating func add(_ other: Size) { (keyCount, bytes) = (keyCount &+ other.keyCount, bytes &+ other.bytes) }
    }

    package struct Key: Sendable, Equatable {
        /// The stored key, with its database's prefix.
        package var key: [UInt8]
        package var type: ValueType
        package var bytes: UInt64
        /// The number of elements, or the length of a string in pages; 0 for any other string.
        package var elements: UInt64

        package init(key: [UInt8], type: ValueType, bytes: UInt64, elements: UInt64 = 0) {
            (self.key, self.type, self.bytes, self.elements) = (key, type, bytes, elements)
        }
    }

    package var total = Size()
    /// The largest keys, in descending order of size.
    package var keys: [Key] = []
    /// The sizes by stored prefix.
    package var prefixes: [[UInt8]: Size] = [:]
    /// Whether small prefixes were dropped to save memory.
    ///
    /// If so, all prefix sizes are lower bounds, because a dropped prefix is counted from zero if it appears again.
    package var hasDroppedPrefixes = false

    package init() {}

    /// The prefixes in descending order of size.
    package var orderedPrefixes: [(key: [UInt8], value: Size)] {
        prefixes.ordered {
            $0.value.bytes != $1.value.bytes
                ? $0.value.bytes > $1.value.bytes : $0.key.lexicographicallyPrecedes($1.key)
        }
    }

    /// Adds the tally of other keys.
    package mutating func add(_ other: SpaceTally, keysMax: Int, prefixesMax: Int) {
        total.add(other.total)
        for key in other.keys { rank(bytes: key.bytes, keysMax: keysMax) { key } }
        for (prefix, size) in other.prefixes { add(size, to: prefix, prefixesMax: prefixesMax) }
        if other.hasDroppedPrefixes { hasDroppedPrefixes = true }
    }

    /// Lists a key if it is among the largest; `make` is called only then.
    mutating func rank(bytes: UInt64, keysMax: Int, _ make: () -> Key) {
        guard keys.count < keysMax || bytes > keys[keys.count - 1].bytes else { return }
        keys.insert(make(), at: keys.firstIndex { $0.bytes < bytes } ?? keys.count)
        if keys.count > keysMax { keys.removeLast() }
    }

    /// Counts keys for a prefix, and keeps only the larger half of the prefixes if there are too many.
    mutating func add(_ size: Size, to prefix: [UInt8], prefixesMax: Int) {
        prefixes[prefix, default: Size()].add(size)
        guard prefixes.count > prefixesMax else { return }
        // If every key has its own prefix, this is a hot path. So sort only the sizes, and break ties arbitrarily.
        let larger = prefixes.values.map(\.bytes).sorted().suffix(prefixesMax / 2)
        let smallest = larger.first ?? .max
        var tiesLeft = larger.count { $0 == smallest }
        prefixes = prefixes.filter {
            guard $0.value.bytes == smallest else { return $0.value.bytes > smallest }
            tiesLeft -= 1
            return tiesLeft >= 0
        }
        hasDroppedPrefixes = true
    }
}

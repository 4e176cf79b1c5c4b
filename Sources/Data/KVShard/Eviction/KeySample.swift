import KVBase

/// Estimates the size of any number of keys from a bounded sample of their rows.
///
/// A row of at least `step` bytes is always in the sample. A smaller row is in it with the probability `size / step`,
/// and then counts as `step` bytes. The row's hash decides whether it is sampled. The sample can therefore track
/// overwrites and deletions without reading any old values. While `step` is 1, the sizes are exact.
struct KeySample {
    struct Key {
        fileprivate(set) var facts: KeyFacts
        fileprivate(set) var database: Database
        /// The sizes of the sampled pages, by hash.
        fileprivate var pages: [UInt64: UInt64] = [:]
        /// The estimated size of all pages.
        fileprivate(set) var pageBytes: UInt64 = 0
        /// The number of bytes that this key contributes to the estimate.
        fileprivate(set) var weight: UInt64 = 0
    }

    /// The estimated size of all keys.
    private(set) var bytes: UInt64 = 0
    /// The estimated size of the keys that have an expiry.
    private(set) var volatileBytes: UInt64 = 0
    /// The keys that have a row in the sample, by hash.
    private(set) var keys: [UInt64: Key] = [:]
    private let rowsMax: Int
    private var rowCount = 0
    /// The base-2 logarithm of `step`.
    private var stepBits: UInt64 = 0

    init(rowsMax: Int) { self.rowsMax = rowsMax }

    /// Whether so much was deleted that the estimate has become coarse; only a new sample can refine it.
    var isTooSparse: Bool { stepBits > 0 && rowCount < rowsMax / 8 }

    mutating func note(written facts: KeyFacts, in database: Database) { put(take(facts, in: database)) }

    mutating func note(removed hash: UInt64) { _ = take(hash) }

    mutating func note(page hash: UInt64, bytes: UInt64, of owner: KeyFacts, in database: Database) {
        var key = take(owner, in: database)
        if let old = key.pages.removeValue(forKey: hash) { key.pageBytes -= weight(of: hash, old) }
        if weight(of: hash, bytes) > 0 {
            key.pages[hash] = bytes
            key.pageBytes += weight(of: hash, bytes)
        }
        put(key)
    }

    mutating func clear(_ database: Database) {
        for hash in keys.filter({ $0.value.database == database }).keys { _ = take(hash) }
    }

    private func weight(of hash: UInt64, _ bytes: UInt64) -> UInt64 {
        hash >> (64 - stepBits) < bytes ? max(bytes, 1 << stepBits) : 0
    }

    /// Removes a key from the totals, and returns it with its new facts.
    ///
    /// The key keeps its sampled pages only if it still holds the same collection.
    private mutating func take(_ facts: KeyFacts, in database: Database) -> Key {
        guard var key = take(facts.hash), key.facts.collection == facts.collection else {
            return Key(facts: facts, database: database)
        }
        key.facts = facts
        return key
    }

    private mutating func take(_ hash: UInt64) -> Key? {
        guard let key = keys.removeValue(forKey: hash) else { return nil }
        bytes -= key.weight
        if key.facts.expiresAt != 0 { volatileBytes -= key.weight }
        rowCount -= 1 + key.pages.count
        return key
    }

    private mutating func put(_ key: consuming Key) {
        add(key)
        while rowCount > rowsMax { coarsen() }
    }

    private mutating func add(_ key: consuming Key) {
        key.weight = weight(of: key.facts.hash, key.facts.rowBytes) + key.pageBytes
        guard key.weight > 0 else { return }
        bytes += key.weight
        if key.facts.expiresAt != 0 { volatileBytes += key.weight }
        rowCount += 1 + key.pages.count
        let hash = key.facts.hash
        keys[hash] = key
    }

    /// Doubles `step`.
    ///
    /// The new sample is a subset of the old one, so no row has to be read.
    private mutating func coarsen() {
        stepBits += 1
        (bytes, volatileBytes, rowCount) = (0, 0, 0)
        for var key in exchange(&keys, with: [:]).values {
            key.pages = key.pages.filter { weight(of: $0.key, $0.value) > 0 }
            key.pageBytes = key.pages.reduce(0) { $0 + weight(of: $1.key, $1.value) }
            add(key)
        }
    }
}

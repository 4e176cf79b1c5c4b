import Synchronization

/// Identifies a value that `Tablet.remember` stores in the block cache.
package struct RememberedKey: Hashable, Sendable {
    let family: UInt64
    let number: UInt64

    /// The caller chooses both numbers; the pair must be unique within the tablet.
    package init(family: UInt64, number: UInt64) {
        self.family = family
        self.number = number
    }
}

// A writer that repeatedly reads its own rows can keep copies of them in the block cache. This avoids searching
// memtables and tables, and avoids a disk read after a flush. The tablet does not keep these copies up to date, so the
// writer must replace a copy whenever it changes the row.

extension Tablet {
    /// Stores `value` in the block cache, which may evict it at any time; nil removes the stored value.
    package func remember(_ value: [UInt8]?, as key: RememberedKey) {
        // Copy a value that has much unused capacity, because the cache's accounting allows for only a little.
        let tight = value.map { $0.capacity > $0.count * 3 / 2 + 256 ? $0.withUnsafeBytes { Array($0) } : $0 }
        options.shared.blockCache.set(blockKey(key), to: tight.map(CachedValue.remembered))
    }

    /// The value that was last remembered; nil if the cache has dropped it.
    ///
    /// Thread-safe.
    package func recall(_ key: RememberedKey) -> [UInt8]? {
        guard case .remembered(let value) = options.shared.blockCache.value(of: blockKey(key)) else { return nil }
        // Prefetch the value into the CPU cache, so that the caller does not suffer a series of cache misses.
        value.withUnsafeBytes { if let base = $0.baseAddress { prefetchMemory(base, count: $0.count + 63) } }
        return value
    }

    /// Forgets all remembered values in constant time; the cache evicts them like any unused block.
    package func forgetRemembered() { cacheSpace.store(options.shared.blockCache.makeSpace(), ordering: .releasing) }

    private func blockKey(_ key: RememberedKey) -> BlockKey {
        // Set the top bit, so that the key cannot collide with a real block's file offset.
        BlockKey(uid: cacheSpace.load(ordering: .acquiring) &+ key.family, offset: key.number | 1 << 63)
    }
}

package import KVBase

/// The estimated size of a scope's keys, in some or all shards.
package struct ScopeSize: Equatable, Sendable {
    /// Keeps sums from overflowing, whatever a peer reports.
    private static let bytesMax: UInt64 = 1 << 62

    package private(set) var bytes: UInt64
    /// The part of `bytes` that the policy may evict.
    package private(set) var evictableBytes: UInt64

    package init(bytes: UInt64 = 0, evictableBytes: UInt64 = 0) {
        self.bytes = min(bytes, Self.bytesMax)
        self.evictableBytes = min(evictableBytes, self.bytes)
    }

    package static func + (a: Self, b: Self) -> Self {
        ScopeSize(bytes: a.bytes + b.bytes, evictableBytes: a.evictableBytes + b.evictableBytes)
    }

    /// Returns the size after evicting up to `amount` bytes, and subtracts the evicted bytes from `amount`.
    func evicting(_ amount: inout UInt64) -> ScopeSize {
        let evicted = min(amount, evictableBytes)
        amount -= evicted
        return ScopeSize(bytes: bytes - evicted, evictableBytes: evictableBytes - evicted)
    }

    /// Whether the limit would be exceeded even after all possible evictions.
    package func isFull(under rule: EvictionRule) -> Bool {
        rule.bytesMax > 0 && bytes - evictableBytes > rule.bytesMax
    }
}

/// The size of one scope in one shard.
package struct ShardSize: Equatable, Sendable {
    package let shard: ShardID
    package let scope: EvictionScope
    package let size: ScopeSize

    package init(_ shard: ShardID, _ scope: EvictionScope, _ size: ScopeSize) {
        (self.shard, self.scope, self.size) = (shard, scope, size)
    }
}

/// How much one group must evict to keep a scope within its limit.
///
/// If other groups have keys to evict too, each evicts in proportion to its size. A group that receives more writes then
/// settles at a larger size, so that keys reach about the same age everywhere.
package struct EvictionQuota: Equatable, Sendable {
    /// The fraction of its share of the excess that a group may evict after each exchange of sizes between the groups.
    ///
    /// The other groups' sizes are slightly out of date, so the groups together would otherwise evict too much.
    private static let damping = 0.25

    /// The size of the scope in the other groups.
    private let othersBytes: UInt64
    /// How many bytes the group may evict before it hears from the other groups again.
    private var creditBytes: UInt64

    /// Creates the quota of a group whose reported size `own` is included in `total`.
    package init(own: ScopeSize, total: ScopeSize, _ rule: EvictionRule) {
        othersBytes = total.bytes - min(total.bytes, own.bytes)
        guard total.evictableBytes > own.evictableBytes else {
            creditBytes = .max
            return
        }
        let excess = Double(total.bytes - min(total.bytes, rule.bytesMax))
        let share = Double(own.evictableBytes) / Double(total.evictableBytes)
        creditBytes = UInt64((excess * share * Self.damping).rounded(.up))
    }

    /// How many bytes the group must evict, given its present size.
    package func excessBytes(own: ScopeSize, _ rule: EvictionRule) -> UInt64 {
        guard rule.bytesMax > 0, othersBytes + own.bytes > rule.bytesMax else { return 0 }
        return min(othersBytes + own.bytes - rule.bytesMax, own.evictableBytes)
    }

    /// The part of `bytes` that the group may evict now.
    package func allowing(_ bytes: UInt64) -> UInt64 { min(bytes, creditBytes) }

    package mutating func spend(_ bytes: UInt64) { creditBytes -= allowing(bytes) }
}

import KVBase
import KVStorage

/// Orders keys by a policy; the key with the lowest rank is evicted first.
struct KeyRanking {
    /// The rank of a key that alone exceeds the limit.
    ///
    /// Such a key is evicted first, because evicting other keys could never make it fit.
    static let oversized: UInt64 = 0

    private static let tieBits: UInt64 = 16

    let rule: EvictionRule
    let accesses: AccessTable
    /// The time on the clock of `accesses`.
    let now: UInt64
    /// A seed for the random policy's order, and for breaking ties under the other policies.
    let salt: UInt64
    let plantedBugs: PlantedBugs

    /// Nil if the policy does not allow the key to be evicted.
    func rank(of key: KeyFacts, pageBytes: UInt64, _ writes: borrowing WriteTimeline) -> UInt64? {
        guard let order = rule.policy.order,
            key.expiresAt != 0 || !rule.policy.isVolatile || plantedBugs.contains(.evictsKeyWithoutExpiry)
        else { return nil }
        guard key.rowBytes + pageBytes <= rule.bytesMax else { return Self.oversized }
        // The highest bits of the hash decide whether a key is sampled, so they must not affect its rank.
        let chance = ((key.hash ^ salt) << 32) &* 0x9e37_79b9_7f4a_7c15 | 1
        let primary: UInt64
        switch order {
        case .random: return chance
        case .soonestExpiry: primary = min(key.expiresAt, .max >> Self.tieBits)
        case .leastRecentlyModified: primary = writes.time(of: key.version)
        case .leastRecentlyUsed: primary = lastUse(of: key, writes).time
        case .leastFrequentlyUsed:
            let use = lastUse(of: key, writes)
            primary = use.frequency(at: now) << AccessTable.timeBits | use.time
        }
        return primary << Self.tieBits | chance >> (64 - Self.tieBits) | 1
    }

    private func lastUse(of key: KeyFacts, _ writes: borrowing WriteTimeline) -> AccessTable.Use {
        let written = writes.time(of: key.version)
        var use = accesses.lastUse(of: key.hash) ?? AccessTable.Use(writtenAt: written)
        use.time = max(use.time, written)
        return use
    }
}

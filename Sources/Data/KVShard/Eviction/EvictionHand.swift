import KVBase
import KVRequests
import KVStorage

/// Chooses the keys to evict from one scope, by cycling through all its keys like the hand of the CLOCK algorithm.
///
/// The key samples give a threshold: the rank below which the least valuable keys lie. The hand evicts such keys as it
/// passes them, and stops when it has freed enough bytes. It thus needs neither an index nor a list of all keys in
/// memory.
struct EvictionHand {
    /// A shard's snapshot, with the data that is needed to rank its keys.
    struct Shard {
        let pinned: PinnedShard<Tablet>
        let meter: ShardMeter
        let writes: WriteTimeline
    }

    struct Need {
        /// The bytes to evict now.
        let bytes: UInt64
        /// The bytes above the limit, including those of keys whose eviction is not applied yet.
        let excessBytes: UInt64
        let evictableBytes: UInt64
    }

    private struct Threshold {
        let rank: UInt64
        /// The share of the evictable bytes that was at or below `rank`.
        let share: Double
        let salt: UInt64
        let since: UInt64
        var evictedBytes: UInt64 = 0
    }

    /// The minimum *slack*: the fraction of evictable bytes that the threshold admits beyond the bytes over the limit.
    ///
    /// Less slack follows the policy more exactly, but the hand must then pass more keys for each eviction.
    private static let slackMin = 0.1
    /// The extra slack per unit of *lag*.
    ///
    /// The lag measures how far writers outpace eviction. It is the growth of the excess since `excessBytesMin`, as a
    /// fraction of the evictable bytes.
    private static let slackPerLag = 12.0
    /// The smallest divisor for computing the lag, because a single burst of writes can fill a small cache.
    private static let lagScaleBytesMin: UInt64 = 256 << 20
    private static let thresholdMillisecondsMax: UInt64 = 1_000

    private let databases: DatabaseSet
    private var shard = ShardID(0)
    private var walk: ScopeWalk
    private var threshold: Threshold?
    /// The fewest bytes over the limit since the hand last found enough keys to evict.
    private var excessBytesMin = UInt64.max
    /// How many shards the hand has finished since it last found a key to evict.
    private var fruitlessShards = 0

    init(_ databases: DatabaseSet) { (self.databases, walk) = (databases, ScopeWalk(databases)) }

    /// Notes that nothing needs to be evicted.
    mutating func rest() { excessBytesMin = .max }

    mutating func ruleChanged() { (threshold, excessBytesMin) = (nil, .max) }

    /// Adds evictions to `removals`; returns true if the hand should go on as soon as possible.
    ///
    /// - Precondition: the shards are in ascending order.
    mutating func advance(
        over shards: [Shard],
        _ need: Need,
        _ ranking: (_ salt: UInt64) -> KeyRanking,
        _ budget: inout WorkBudget,
        into removals: inout Removals
    ) -> Bool {
        guard var threshold = currentThreshold(shards, need, ranking) else { return false }
        let ranks = ranking(threshold.salt)
        var taken: UInt64 = 0
        // Visit each shard at most once, so that no key is chosen twice.
        for _ in shards.indices where taken < need.bytes && !budget.isSpent {
            let next = shards.first { $0.pinned.shard >= shard } ?? shards[0]
            if next.pinned.shard != shard { (shard, walk) = (next.pinned.shard, ScopeWalk(databases)) }
            let (id, epoch, before) = (shard, next.pinned.mark.epoch, taken)
            let isAtEnd = try? walk.advance(in: next.pinned, &budget) { key, row, rowBytes in
                let facts = KeyFacts(key, row, rowBytes: rowBytes)
                let pageBytes = facts.collection == nil ? 0 : next.meter.sample.keys[facts.hash]?.pageBytes ?? 0
                guard let rank = ranks.rank(of: facts, pageBytes: pageBytes, next.writes), rank <= threshold.rank,
                    !row.isExpired(at: next.pinned.loggedTime)
                else { return true }
                // Evict an oversized key at any version. Such a key has grown through constant writes, so its version
                // would change before the eviction is applied.
                let version = rank == KeyRanking.oversized ? 0 : row.version
                let needsExpiry = ranks.rule.policy.isVolatile && row.expiresAt != 0
                removals.add(freeing: facts.rowBytes + pageBytes) {
                    $0.appendEviction(Array(key), version: version, needsExpiry: needsExpiry, shard: id, epoch: epoch)
                }
                taken += facts.rowBytes + pageBytes
                return taken < need.bytes
            }
            if taken > before { fruitlessShards = 0 }
            // After a read error, move on to the next shard. The tablet reports the damage itself.
            guard isAtEnd != false else { continue }
            (shard, walk) = (ShardID(shard.rawValue + 1), ScopeWalk(databases))
            fruitlessShards += 1
        }
        threshold.evictedBytes += taken
        self.threshold = threshold
        if taken >= need.bytes { rest() }
        guard fruitlessShards > shards.count else { return taken < need.bytes }
        (self.threshold, fruitlessShards) = (nil, 0)
        return false
    }

    private mutating func currentThreshold(
        _ shards: [Shard],
        _ need: Need,
        _ ranking: (_ salt: UInt64) -> KeyRanking
    ) -> Threshold? {
        excessBytesMin = min(excessBytesMin, need.excessBytes)
        let lag = Double(need.excessBytes - excessBytesMin) / Double(max(need.evictableBytes, Self.lagScaleBytesMin))
        let excess = Double(need.excessBytes) / Double(max(1, need.evictableBytes))
        let share = min(1, excess + Self.slackMin + Self.slackPerLag * lag)
        let now = ranking(0).now
        if let threshold, now < threshold.since + Self.thresholdMillisecondsMax,
            abs(share - threshold.share) < Self.slackMin / 2, threshold.evictedBytes < need.evictableBytes / 64
        {
            return threshold
        }
        let ranks = ranking((now &* 0xd6e8_feb8_6659_fd93) >> 32)
        var ranked: [(rank: UInt64, weight: UInt64)] = []
        for shard in shards {
            for key in shard.meter.sample.keys.values {
                guard let rank = ranks.rank(of: key.facts, pageBytes: key.pageBytes, shard.writes) else { continue }
                ranked.append((rank, key.weight))
            }
        }
        ranked.sort { $0.rank < $1.rank }
        var missing = share * ranked.reduce(0) { $0 + Double($1.weight) }
        let last = ranked.first { key in
            missing -= Double(key.weight)
            return missing <= 0 || key.rank == KeyRanking.oversized
        }
        return (last ?? ranked.last).map { Threshold(rank: $0.rank, share: share, salt: ranks.salt, since: now) }
    }
}

import KVBase

/// Derives stable weights from shard sizes, which fluctuate with flushes and compactions.
///
/// Keys are hashed, so most shards are close to the median size, and get a weight of exactly 1. Any other shard's
/// weight is its size divided by the median. A weight changes only after it has been clearly wrong for ten minutes.
struct ShardSizes: Sendable {
    /// A period during which a shard was consistently larger, or consistently smaller, than its weight implies.
    private struct Deviation {
        let since: UInt64
        let isHeavier: Bool
        var sum = 0.0
        var count = 0.0
    }

    private struct Shard {
        var bytes: UInt64
        var weight: Double?
        /// The time at which the weight was estimated from the shard's first report; nil if the weight is 1 or has been
        /// confirmed.
        var guessedAt: UInt64?
        var deviation: Deviation?
    }

    /// A constant that is added to shard sizes before they are compared.
    ///
    /// It keeps small differences, such as a few memtables or level-0 tables, from affecting a shard's weight.
    private static let cushionBytes = Double(256 << 20)
    private static let toleratedFactor = 1.3
    private static let patienceNanoseconds: UInt64 = 600_000_000_000

    private var shards: [ShardID: Shard] = [:]

    /// Whether all weights have been confirmed by later reports.
    var isSettled: Bool { shards.values.allSatisfy { $0.guessedAt == nil } }

    func bytes(of shard: ShardID) -> UInt64 { shards[shard]?.bytes ?? 0 }

    func weight(of shard: ShardID) -> Double { shards[shard]?.weight ?? 1 }

    mutating func note(_ bytes: UInt64, of shard: ShardID) { shards[shard, default: Shard(bytes: bytes)].bytes = bytes }

    /// Updates each shard's weight by comparing it with the shard's latest size.
    mutating func weigh(now: UInt64) {
        guard !shards.isEmpty else { return }
        let median = Double(shards.values.map(\.bytes).ordered()[(shards.count - 1) / 2])
        shards = shards.mapValues { shard in
            Self.weighed(shard, (Double(shard.bytes) + Self.cushionBytes) / (median + Self.cushionBytes), now: now)
        }
    }

    private static func weighed(_ old: Shard, _ ratio: Double, now: UInt64) -> Shard {
        var shard = old
        if shard.weight == nil { (shard.weight, shard.guessedAt) = (ratio, now) }
        if let guessedAt = shard.guessedAt {
            if isClose(ratio, to: 1) { (shard.weight, shard.guessedAt) = (1, nil) }
            if now >= guessedAt + patienceNanoseconds { shard.guessedAt = nil }
        }
        shard.deviation = nil
        guard let weight = shard.weight, !isClose(ratio, to: weight) else { return shard }
        var deviation = Deviation(since: now, isHeavier: ratio > weight)
        if let earlier = old.deviation, earlier.isHeavier == deviation.isHeavier { deviation = earlier }
        deviation.sum += ratio
        deviation.count += 1
        if now < deviation.since + patienceNanoseconds {
            shard.deviation = deviation
        } else {
            let mean = deviation.sum / deviation.count
            shard.weight = isClose(mean, to: 1) ? 1 : mean
        }
        return shard
    }

    private static func isClose(_ ratio: Double, to weight: Double) -> Bool {
        max(ratio, weight) <= min(ratio, weight) * toleratedFactor
    }
}

import KVBase

/// Derives stable weights from shard sizes, which fluctuate with flushes and compactions.
///
/// A shard's weight is its width times its density. The *width* is 1 for an initial shard, and halves with each split.
/// The *density* is the shard's bytes per slot divided by the median. Keys are hashed, so most shards are close to the
/// median, and get a density of exactly 1. A density changes only after it has been clearly wrong for ten minutes.
struct ShardSizes: Sendable {
    /// A period during which a shard was consistently larger, or consistently smaller, than its weight implies.
    private struct Deviation {
        let since: UInt64
        let isHeavier: Bool
        var sum = 0.0
        var count = 0.0
    }

    private struct Shard {
        /// Nil until the shard is reported.
        var bytes: UInt64?
        /// The part of `bytes` that an etcd keyspace takes; nil without a keyspace.
        var keyspaceBytes: UInt64?
        var width = 1.0
        var density: Double?
        /// The bytes that cleaning still has to remove after a split, on the replica that has the most left.
        var foreignBytes: UInt64 = 0
        /// The upper half of the shard's last split; nil once a report includes that half.
        var awaited: ShardID?
        /// Whether the shard inherited a density other than 1 in a split.
        ///
        /// The split may have divided the bytes unevenly, so the density is estimated again after cleaning.
        var isDensityInherited = false
        /// The time at which the density was estimated from the shard's first report; nil if the density is 1 or has
        /// been confirmed.
        var guessedAt: UInt64?
        var deviation: Deviation?

        var divisibleBytes: UInt64? { bytes.map { $0 - min($0, keyspaceBytes ?? 0) } }
    }

    /// A constant that is added to shard sizes before they are compared.
    ///
    /// It keeps small differences, such as a few memtables or level-0 tables, from affecting a shard's weight.
    private static let cushionBytes = Double(256 << 20)
    private static let toleratedFactor = 1.3
    private static let patienceNanoseconds: UInt64 = 600_000_000_000

    /// Indexed by the number of the shard.
    private var shards: [Shard] = []

    /// Whether all weights have been confirmed by later reports.
    var isSettled: Bool { shards.allSatisfy { $0.guessedAt == nil } }

    /// The shards that a replica is still cleaning.
    var uncleanShards: [Int] { shards.indices.filter { shards[$0].foreignBytes > 0 } }

    private subscript(shard: ShardID) -> Shard { shard.rawValue < shards.count ? shards[Int(shard.rawValue)] : Shard() }

    func bytes(of shard: ShardID) -> UInt64 { self[shard].bytes ?? 0 }

    func foreignBytes(of shard: ShardID) -> UInt64 { self[shard].foreignBytes }

    func width(of shard: ShardID) -> Double { self[shard].width }

    func weight(of shard: ShardID) -> Double { self[shard].width * (self[shard].density ?? 1) }

    /// The shard's size without its etcd keyspace, which no split divides.
    func divisibleBytes(of shard: ShardID) -> UInt64 { self[shard].divisibleBytes ?? 0 }

    /// The shard's weight without its etcd keyspace.
    ///
    /// If the shard has a keyspace, any density above 1 is attributed to that keyspace.
    func divisibleWeight(of shard: ShardID) -> Double {
        self[shard].keyspaceBytes == nil ? weight(of: shard) : min(weight(of: shard), width(of: shard))
    }

    /// Whether an etcd keyspace makes its shard heavier than the others.
    var hasHeavyKeyspace: Bool { shards.contains { $0.keyspaceBytes != nil && $0.density ?? 1 > 1 } }

    /// Whether the shard was split after its latest report.
    func isEstimated(_ shard: ShardID) -> Bool { self[shard].awaited != nil }

    /// The divisible size of the shards that make up a range; nil if the range is empty, or a size is unknown.
    func bytes(in slots: Range<Int>, _ ranges: ShardRanges) -> UInt64? {
        var (next, sum) = (slots.lowerBound, UInt64(0))
        while next < slots.upperBound {
            let shard = ranges.shard(of: Slot(rawValue: UInt16(next)))
            guard let bytes = self[shard].divisibleBytes else { return nil }
            (next, sum) = (ranges.slots(of: shard).upperBound, sum + bytes)
        }
        return slots.isEmpty ? nil : sum
    }

    /// Adds the shards of new splits; until they are reported, each half counts with half of the bytes.
    mutating func follow(_ ranges: ShardRanges) {
        if shards.isEmpty { shards = Array(repeating: Shard(), count: ranges.initialCount) }
        while let split = ranges.origin(of: ShardID(UInt32(shards.count))) {
            var half = self[split.shard]
            half.width /= 2
            if let bytes = half.divisibleBytes {
                (half.bytes, half.foreignBytes, half.awaited) = (bytes / 2, max(bytes / 2, 1), split.upper)
                half.isDensityInherited = half.density != 1
            }
            var lower = half
            if let keyspaceBytes = half.keyspaceBytes.take() {
                // The keyspace stays with the lower half, and so does its weight.
                lower.bytes? += keyspaceBytes
                (lower.density, half.density) = (half.density.map { max($0, 2 * $0 - 1) }, 1)
            }
            shards[Int(split.shard.rawValue)] = lower
            shards.append(half)
        }
    }

    /// Records one cycle of reports, which may be older or newer than the shard map.
    mutating func note(
        bytes: [ShardID: UInt64],
        foreignBytes: [ShardID: UInt64],
        keyspaceBytes: [ShardID: UInt64],
        now: UInt64
    ) {
        for index in shards.indices {
            if let upper = shards[index].awaited, bytes[upper] == nil { continue }
            let id = ShardID(UInt32(index))
            (shards[index].awaited, shards[index].foreignBytes) = (nil, foreignBytes[id] ?? 0)
            guard let size = bytes[id] else { continue }
            shards[index].bytes = size
            if shards[index].isDensityInherited, shards[index].foreignBytes == 0 {
                shards[index] = Shard(bytes: size, width: shards[index].width)
            }
            shards[index].keyspaceBytes = keyspaceBytes[id]
        }
        weigh(now: now)
    }

    mutating func assumeClean() {
        for index in shards.indices { (shards[index].foreignBytes, shards[index].awaited) = (0, nil) }
    }

    /// Updates each shard's density by comparing it with the shard's latest size.
    private mutating func weigh(now: UInt64) {
        // Scale all sizes to the mean shard width before adding `cushionBytes`, so that the cushion stays in proportion
        // to a shard's memtables.
        let meanWidth = shards.reduce(0) { $0 + $1.width } / Double(shards.count)
        let sizes = shards.map { shard in shard.bytes.map { Double($0) * meanWidth / shard.width + Self.cushionBytes } }
        // Weight the median by slot count, so that splits do not shift it.
        let known = zip(sizes, shards).compactMap { size, shard in size.map { (size: $0, width: shard.width) } }
        var (median, remaining) = (0.0, known.reduce(0) { $0 + $1.width } / 2)
        for shard in known.ordered(by: { $0.size < $1.size }) where remaining > 0 {
            (median, remaining) = (shard.size, remaining - shard.width)
        }
        for (index, size) in sizes.enumerated() {
            if let size { shards[index] = Self.weighed(shards[index], size / median, now: now) }
        }
    }

    private static func weighed(_ old: Shard, _ ratio: Double, now: UInt64) -> Shard {
        var shard = old
        if shard.density == nil { (shard.density, shard.guessedAt) = (ratio, now) }
        if let guessedAt = shard.guessedAt {
            if isClose(ratio, to: 1) { (shard.density, shard.guessedAt) = (1, nil) }
            if now >= guessedAt + patienceNanoseconds { shard.guessedAt = nil }
        }
        shard.deviation = nil
        guard let density = shard.density, !isClose(ratio, to: density) else { return shard }
        var deviation = Deviation(since: now, isHeavier: ratio > density)
        if let earlier = old.deviation, earlier.isHeavier == deviation.isHeavier { deviation = earlier }
        deviation.sum += ratio
        deviation.count += 1
        if now < deviation.since + patienceNanoseconds {
            shard.deviation = deviation
        } else {
            let mean = deviation.sum / deviation.count
            shard.density = isClose(mean, to: 1) ? 1 : mean
        }
        return shard
    }

    private static func isClose(_ ratio: Double, to density: Double) -> Bool {
        max(ratio, density) <= min(ratio, density) * toleratedFactor
    }
}

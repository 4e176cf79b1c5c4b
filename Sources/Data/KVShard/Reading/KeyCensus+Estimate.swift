import KVBase
package import KVRequests
package import KVStorage

extension KeyCensus {
    /// Shards whose files total less are counted exactly.
    private static let estimatedBytesMin: UInt64 = 256 << 20

    /// Whether counting the keys of these shards would read so much that an estimate should do.
    package static func isCostly(over shards: [PinnedShard<Tablet>]) -> Bool {
        shards.reduce(0) { $1.reader.store.statistics.bytesPerLevel.reduce($0, +) } >= estimatedBytesMin
    }

    /// Estimates the keys of each database from a sample; call it on a worker.
    ///
    /// - Throws: if a file cannot be read.
    package init(estimating shards: [PinnedShard<Tablet>]) throws(ApplyError) {
        self.init()
        // Keys, keys that expire, and the sum of their expiry times in seconds.
        var sums = [SIMD3<Double>](repeating: .zero, count: counts.count)
        var clock = ScanClock(now: 0)
        for shard in shards {
            let (tablet, bounds) = (shard.reader.store, ScanRequest(prefix: []).rowBounds)
            let snapshot = shard.reader.moment ?? tablet.snapshot()
            do {
                try RowEstimate(of: tablet, at: snapshot, lower: bounds.lower, upper: bounds.upper).run {
                    row,
                    head,
                    rows in
                    let key = UnsafeRawBufferPointer(rebasing: row[1...])
                    guard let stored = try? StoredValue(head), !clock.hides(stored, at: key, of: shard) else { return }
                    let one = Count(expiresAt: shard.shownExpiry(of: stored))
                    sums[Database(of: key).number] += rows * SIMD3(1, Double(one.expiring), Double(one.expirySeconds))
                }
            } catch { throw .storage(shard.shard, error) }
        }
        for (number, sum) in sums.enumerated() {
            // Round first, so that the average expiry does not depend on the rounding.
            let (keys, expiring) = (sum[0].rounded(), sum[1].rounded())
            let seconds = expiring > 0 ? UInt64(exactly: (sum[2] / sum[1] * expiring).rounded()) ?? .max : 0
            add(Count(keys: UInt64(keys), expiring: UInt64(expiring), expirySeconds: seconds), toDatabase: number)
        }
    }
}

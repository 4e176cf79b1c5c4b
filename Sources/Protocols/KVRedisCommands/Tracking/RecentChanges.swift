import KVBase

/// Detects whether a key may have changed since a call to `mark()`.
///
/// Keys are hashed into a fixed number of buckets, so memory use is constant. False positives are possible, but no
/// change is ever missed.
struct RecentChanges {
    private struct Bucket {
        /// The sequence number of the latest change, and its writer if that is known.
        var latest: UInt64 = 0
        var writer: UInt64?
        /// The sequence number of the latest change that `writer` did not make.
        var latestOfOthers: UInt64 = 0
    }

    private static let bucketCount = 16_384

    /// The number of changes so far.
    private var count: UInt64 = 0
    /// Empty until `mark()` is first called.
    private var buckets: [Bucket] = []

    mutating func mark() -> UInt64 {
        if buckets.isEmpty { buckets = Array(repeating: Bucket(), count: Self.bucketCount) }
        return count
    }

    mutating func note(_ key: [UInt8], by writer: UInt64?) {
        guard !buckets.isEmpty else { return }
        count += 1
        let index = Self.bucket(of: key)
        let before = buckets[index]
        let latestOfOthers = before.writer == writer ? before.latestOfOthers : before.latest
        buckets[index] = Bucket(latest: count, writer: writer, latestOfOthers: latestOfOthers)
    }

    /// Whether a client other than `ignored` may have changed `key` since `mark` was taken.
    ///
    /// - Precondition: `mark` came from an earlier call to `mark()`.
    func mayHaveChanged(_ key: [UInt8], since mark: UInt64, ignoring ignored: UInt64?) -> Bool {
        let bucket = buckets[Self.bucket(of: key)]
        return (ignored != nil && bucket.writer == ignored ? bucket.latestOfOthers : bucket.latest) > mark
    }

    private static func bucket(of key: [UInt8]) -> Int { Int(CRC32C.checksum(key)) % bucketCount }
}

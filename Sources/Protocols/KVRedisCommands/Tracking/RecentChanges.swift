import KVBase

/// Detects whether a key may have changed since a call to `mark()`.
///
/// Keys are hashed into a fixed number of buckets, so memory use is constant. False positives are possible, but no
/// change is ever missed.
struct RecentChanges {
    private static let bucketCount = 16_384

    /// The number of changes so far.
    private var count: UInt64 = 0
    /// For each bucket of keys, the sequence number of its latest change; empty until `mark()` is first called.
    private var latest: [UInt64] = []

    mutating func mark() -> UInt64 {
        if latest.isEmpty { latest = Array(repeating: 0, count: Self.bucketCount) }
        return count
    }

    mutating func note(_ key: [UInt8]) {
        guard !latest.isEmpty else { return }
        count += 1
        latest[Self.bucket(of: key)] = count
    }

    /// Whether `key` may have changed since `mark` was taken.
    ///
    /// - Precondition: `mark` came from an earlier call to `mark()`.
    func mayHaveChanged(_ key: [UInt8], since mark: UInt64) -> Bool { latest[Self.bucket(of: key)] > mark }

    private static func bucket(of key: [UInt8]) -> Int { Int(CRC32C.checksum(key)) % bucketCount }
}

/// Limits the rate of one snapshot transfer to a standby replica.
struct StandbyPace {
    /// The limit on unacknowledged chunks; with full chunks, it allows 75 MiB a second at a round trip of 80 ms.
    static let window: UInt64 = 24
    /// The factor by which transfers to the standby slow down during a repair.
    ///
    /// They do not stop, because a transfer without progress is aborted.
    private static let repairDivisor = 8
    /// Unused time is saved for this long at most, which bounds a burst.
    private static let savedNanosecondsMax: UInt64 = 50_000_000

    private var bytesPerSecond = 0
    /// The bytes that may be sent now; negative after a chunk that was larger than the credit.
    private var credit = 0
    private var refilledAt: UInt64

    init(now: UInt64) { refilledAt = now }

    /// The rate of each of `count` transfers that share `total` bytes a second.
    static func share(of total: Int, among count: Int, isRepairing: Bool) -> Int {
        max(1, total / max(1, count) / (isRepairing ? repairDivisor : 1))
    }

    var maySend: Bool { credit > 0 }

    /// The largest chunk that takes so little time that the sender does not consider the next one lost.
    var chunkBytesMax: Int { max(1, bytesPerSecond / 4) }

    mutating func refill(bytesPerSecond: Int, now: UInt64) {
        func bytes(in nanoseconds: UInt64) -> Int {
            Int((Double(bytesPerSecond) * Double(nanoseconds) / 1e9).rounded(.up))
        }
        // With long ticks, one tick's worth must fit, or the rate would never be reached.
        let earned = bytes(in: min(now - min(now, refilledAt), 1_000_000_000))
        credit = min(credit + earned, max(earned, bytes(in: Self.savedNanosecondsMax)))
        (self.bytesPerSecond, refilledAt) = (bytesPerSecond, now)
    }

    mutating func spend(_ bytes: Int) { credit -= bytes }
}

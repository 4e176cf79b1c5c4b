/// Decides when applying pauses for lack of memory.
///
/// Applying even a short entry can take much memory. A follower cannot slow the arrival of entries, and a restarted
/// node replays them in one burst.
struct ApplyBrake {
    static let stepNanoseconds: UInt64 = 5_000_000
    /// The longest pause for clients to read their replies, in steps of `stepNanoseconds`.
    ///
    /// The pause is limited because it delays the whole group.
    static let replyStepsMax = 30
    private static let growthBytesMin = 1 << 20

    /// The smallest number of unread reply bytes seen since the last pause.
    private var replyBytesLow = 0
    private var stepsLeft = 0

    /// Whether applying should pause for one more step, so that clients can read their replies.
    ///
    /// A new pause begins only if the unread bytes have grown by `growthBytesMin`.
    mutating func waitsForReaders(replyBytes: Int, isOverrun: Bool) -> Bool {
        guard isOverrun else {
            self = ApplyBrake()
            return false
        }
        if stepsLeft > 0 {
            (stepsLeft, replyBytesLow) = (stepsLeft - 1, replyBytes)
        } else if replyBytes >= replyBytesLow + Self.growthBytesMin {
            stepsLeft = Self.replyStepsMax
        }
        replyBytesLow = min(replyBytesLow, replyBytes)
        return stepsLeft > 0
    }
}

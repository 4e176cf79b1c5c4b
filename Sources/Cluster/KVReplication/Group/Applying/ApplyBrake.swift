/// Decides when a replica must pause applying entries because memory is low.
///
/// Even a short entry can need a lot of memory when it is applied. A follower cannot slow the arrival of entries, and a
/// restarted node replays its entries in one burst.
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

    /// Whether the replica should pause applying entries for one more step, so that clients can read their replies.
    ///
    /// A new pause begins only if the size of the unread replies has grown by `growthBytesMin`.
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

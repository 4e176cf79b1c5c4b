/// Decides when applying pauses for lack of memory.
///
/// Short entries can use much memory. A follower gets them at the leader's pace, and a restarted node in one burst.
struct ApplyBrake {
    static let stepNanoseconds: UInt64 = 5_000_000
    /// The limit on steps spent waiting for clients to read their replies, since the whole group waits too.
    static let replyStepsMax = 30
    private static let growthBytesMin = 1 << 20

    /// The lowest use of the reply budget since the last pause.
    private var replyBytesLow = 0
    private var stepsLeft = 0

    /// Whether to wait a step for clients to read; replies that merely stay unread cause no further pause.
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

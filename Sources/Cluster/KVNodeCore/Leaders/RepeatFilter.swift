/// Filters out messages that were already sent a moment ago.
struct RepeatFilter {
    static let periodNanoseconds: UInt64 = 200_000_000
    static let countMax = 4_096

    private var passed: Set<[UInt8]> = []
    private var periodEnd: UInt64 = 0

    /// Returns true the first time that a message is seen in the current period.
    ///
    /// At most `countMax` messages are admitted in each period.
    mutating func admits(_ message: [UInt8], now: UInt64) -> Bool {
        if now >= periodEnd {
            passed.removeAll()
            periodEnd = now + Self.periodNanoseconds
        }
        return passed.count < Self.countMax && passed.insert(message).inserted
    }
}

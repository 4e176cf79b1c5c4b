/// Slows a leader's writes while compactions are behind, so that they catch up before writes must stop.
///
/// Each logged byte adds to a debt of time, which the leader pays by pausing before its next writes.
struct WriteThrottle {
    /// The rate at which the slowdown begins; it halves `halvings` times until writes stop.
    private static let bytesPerSecondMax = 256e6
    private static let halvings = 8.0
    /// A smaller debt is carried over, because a timer could not pay it exactly.
    private static let pauseNanosecondsMin: UInt64 = 1_000_000
    /// No write waits longer, so that none misses its deadline because of a pause.
    private static let pauseNanosecondsMax: UInt64 = 500_000_000

    private var debtNanoseconds: UInt64 = 0
    private(set) var isPausing = false

    /// Counts an entry that was logged at this `slowdown`, which is between 0 and 1.
    mutating func charge(bytes: Int, slowdown: Double) {
        let factor = Double(1 << Int((slowdown * Self.halvings).rounded()))
        let cost = UInt64(Double(bytes) * factor * 1e9 / Self.bytesPerSecondMax)
        debtNanoseconds = min(debtNanoseconds + cost, Self.pauseNanosecondsMax)
    }

    /// Returns the length of the pause that begins now, if any; `endPause` must follow it.
    @inline(__always)
    mutating func beginPause() -> UInt64? {
        guard debtNanoseconds >= Self.pauseNanosecondsMin, !isPausing else { return nil }
        isPausing = true
        return exchange(&debtNanoseconds, with: 0)
    }

    mutating func endPause() { isPausing = false }
}

/// Distinguishes a lasting write stall from the short waits that any burst of writes causes.
///
/// A counter grows while writes are stalled, and shrinks half as fast while they are not. A series of stalls with short
/// breaks therefore also counts as a lasting stall.
package struct WriteStall {
    private static let alarmNanoseconds: UInt64 = 1_000_000_000

    package private(set) var isLasting = false
    private var stalledNanoseconds: UInt64 = 0
    private var last: (time: UInt64, isStalled: Bool) = (0, false)

    package mutating func observe(isStalled: Bool, at now: UInt64) {
        let elapsed = now - min(now, last.time)
        if isStalled, last.isStalled {
            stalledNanoseconds = min(Self.alarmNanoseconds, stalledNanoseconds + elapsed)
        } else {
            stalledNanoseconds -= min(stalledNanoseconds, elapsed / 2)
        }
        last = (now, isStalled)
        isLasting = isLasting ? stalledNanoseconds > 0 : stalledNanoseconds == Self.alarmNanoseconds
    }
}

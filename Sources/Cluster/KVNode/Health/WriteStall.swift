/// Tells a lasting write stall from the short waits for a flush that any burst of writes causes.
///
/// Stalled time adds up, and other time takes half as much away. So a series of stalls with short breaks counts too.
struct WriteStall {
    private static let alarmNanoseconds: UInt64 = 1_000_000_000

    private(set) var isLasting = false
    private var stalledNanoseconds: UInt64 = 0
    private var last: (time: UInt64, isStalled: Bool) = (0, false)

    mutating func observe(isStalled: Bool, at now: UInt64) {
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

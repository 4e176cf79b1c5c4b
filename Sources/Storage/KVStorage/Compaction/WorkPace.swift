import KVEnvironment

/// Spreads one background job over time, because a burst of table writes would delay the log's syncs.
final class WorkPace {
    static let stepBytes = OutputFile.pieceBytes
    /// The longest single pause, which limits how long more urgent work can be kept waiting.
    private static let restNanosecondsMax: UInt64 = 40_000_000

    private let timeShare: UInt64
    private let clock: any Clock
    private let rest: (_ nanoseconds: UInt64) -> Void
    private let start: UInt64
    private var restedNanoseconds: UInt64 = 0
    private var bytesSinceRest = 0

    /// Creates a pace at which the job works for `1 / timeShare` of the time.
    ///
    /// The job pauses by calling `rest`. If `rest` returns early, the job gets a larger share.
    init(timeShare: UInt64, _ clock: any Clock, rest: @escaping (_ nanoseconds: UInt64) -> Void) {
        (self.timeShare, self.clock, self.rest, start) = (timeShare, clock, rest, clock.monotonicNanoseconds)
    }

    /// The interval of monotonic time that the job would have covered so far if it had never paused.
    var work: Range<UInt64> { start..<max(start, clock.monotonicNanoseconds - restedNanoseconds) }

    func wrote(bytes: Int) {
        bytesSinceRest += bytes
        guard bytesSinceRest >= Self.stepBytes else { return }
        bytesSinceRest = 0
        let (now, due) = (clock.monotonicNanoseconds, start + timeShare * UInt64(work.count))
        guard now < due else { return }
        rest(min(due - now, Self.restNanosecondsMax))
        restedNanoseconds += clock.monotonicNanoseconds - now
    }
}

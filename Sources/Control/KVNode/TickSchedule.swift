import KVEnvironment

/// Counts a node's ticks, and decides which periodic jobs are due and whether the node may sleep through ticks.
struct TickSchedule {
    /// The range of ticks covered by one wake-up.
    struct Span {
        fileprivate let before: UInt64
        fileprivate let after: UInt64

        /// Whether a job with this period is due.
        func isDue(every ticks: UInt64) -> Bool { before / ticks != after / ticks }
    }

    /// The timer for the next wake-up.
    var timer: (any ScheduledJob)?
    private(set) var wakeCount: UInt64 = 0
    private var tickCount: UInt64 = 0
    private var ticksInLastWake = 1
    private var turnsSincePlan = 0

    mutating func turnEnded() { turnsSincePlan += 1 }

    mutating func wake(ticks: Int) -> Span {
        let span = Span(before: tickCount, after: tickCount + UInt64(ticks))
        wakeCount += 1
        ticksInLastWake = ticks
        tickCount = span.after
        return span
    }

    /// Whether the node has been idle since the previous call, judging by how few turns it ran.
    ///
    /// Only an idle node sleeps through ticks. A busy node would spend more on rescheduling its timer than it would
    /// save.
    mutating func takeIsIdle() -> Bool {
        defer { turnsSincePlan = 0 }
        return turnsSincePlan <= 2 + 2 * ticksInLastWake
    }
}

import KVEnvironment

/// Counts a node's ticks, and decides which periodic jobs are due and whether the node may sleep through ticks.
struct TickSchedule {
    /// The ticks that pass in one wake.
    struct Span {
        fileprivate let before: UInt64
        fileprivate let after: UInt64

        /// Whether a job with this period is due.
        func isDue(every ticks: UInt64) -> Bool { before / ticks != after / ticks }
    }

    /// The timer of the next wake.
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

    /// Whether the turns since the previous call were few enough to come from ticks and heartbeats alone.
    ///
    /// A busy node wakes for every tick, because rescheduling a long sleep would cost more than it saves.
    mutating func takeIsIdle() -> Bool {
        defer { turnsSincePlan = 0 }
        return turnsSincePlan <= 2 + 2 * ticksInLastWake
    }
}

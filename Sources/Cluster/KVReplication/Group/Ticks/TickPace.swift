/// Schedules a node's ticks, and combines idle ticks into one batch.
///
/// An idle node thus sleeps from one heartbeat to the next. If input arrives in between, the replica first delivers the
/// elapsed ticks (`GroupReplica.catchUp`), so its timers are current.
package struct TickPace {
    /// The time from which the planned ticks are counted, in monotonic nanoseconds.
    private var tickedAt: UInt64 = 0
    /// The number of ticks in the next batch.
    package private(set) var planned = 1
    private var nanoseconds: UInt64 = 1

    /// The maximum number of ticks in a batch; larger batches would delay periodic checks.
    package static let ticksAtOnceMax = 20

    package init() {}

    /// Plans a batch of at most `ticks` ticks, counted from `now`.
    package mutating func plan(_ ticks: Int, of tickNanoseconds: UInt64, from now: UInt64) {
        tickedAt = now
        nanoseconds = tickNanoseconds
        planned = min(max(ticks, 1), Self.ticksAtOnceMax)
    }

    /// Returns the number of planned ticks, and resets the plan to a single tick.
    package mutating func take() -> Int {
        defer { planned = 1 }
        return planned
    }

    /// The time at which the planned batch is due.
    package var due: UInt64 { tickedAt + UInt64(planned) * nanoseconds }

    /// The number of planned ticks that have elapsed, excluding the last one of the batch.
    ///
    /// `now` is evaluated only if several ticks are planned.
    package func passed(at now: @autoclosure () -> UInt64) -> Int {
        guard planned > 1 else { return 0 }
        return min(planned - 1, Int((max(now(), tickedAt) - tickedAt) / nanoseconds))
    }

    /// Reduces the planned batch to `due` ticks, so that the node wakes up sooner; returns whether the plan changed.
    package mutating func draw(to due: Int, at now: UInt64) -> Bool {
        guard due < planned else { return false }
        let sooner = max(due, passed(at: now) + 1)
        guard sooner < planned else { return false }
        planned = sooner
        return true
    }
}

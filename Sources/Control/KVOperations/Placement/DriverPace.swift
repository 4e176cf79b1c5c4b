import KVBase

/// Decides when the placement driver runs: often while the cluster changes, and rarely while it is at rest.
struct DriverPace {
    /// The values whose change causes the placement driver to run early.
    struct Trigger: Equatable {
        var appliedIndex: LogIndex = 0
        var connectedCount = 0
    }

    private static let busyNanoseconds: UInt64 = 100_000_000
    private static let waitingNanoseconds: UInt64 = 1_000_000_000
    private static let restingNanoseconds: UInt64 = 5_000_000_000
    /// How long the placement driver keeps running at its highest frequency after the cluster has changed.
    private static let alertNanoseconds: UInt64 = 2_000_000_000
    /// The driver uses at most 1 / `dutyDivisor` of the home scheduler's time.
    private static let dutyDivisor: UInt64 = 20

    private var isRunning = false
    private var seen = Trigger()
    private var changedAt: UInt64 = 0
    private var earliest: UInt64 = 0
    private var latest: UInt64 = 0
    private var pausedUntil: UInt64 = 0

    /// Starts a run if it is due; if the result is true, the caller must call `finish` afterwards.
    mutating func begin(_ trigger: Trigger, now: UInt64) -> Bool {
        guard !isRunning, now >= max(earliest, pausedUntil), now >= latest || trigger != seen else { return false }
        if trigger != seen { (seen, changedAt) = (trigger, now) }
        isRunning = true
        return true
    }

    mutating func finish(isAtRest: Bool, tookNanoseconds took: UInt64, now: UInt64) {
        isRunning = false
        earliest = now + max(Self.busyNanoseconds, min(took * Self.dutyDivisor, Self.restingNanoseconds))
        let isAlert = now - changedAt < Self.alertNanoseconds
        latest = now + (isAtRest ? Self.restingNanoseconds : isAlert ? 0 : Self.waitingNanoseconds)
    }

    /// Suspends the driver, so that an operator's change can run first.
    mutating func pause(until time: UInt64) { pausedUntil = time }

    /// Makes the placement driver run again as soon as possible.
    mutating func hurry() { seen = Trigger() }
}

import KVClient

/// Measures how long an import has waited for an acknowledgement.
///
/// Time without outstanding records does not count, because the input may be a pipe that pauses.
struct ImportPatience {
    private var waitingSince: ContinuousClock.Instant
    private(set) var lastAcknowledgement: ContinuousClock.Instant?
    /// The longest time between two acknowledgements while records waited.
    private(set) var longestGap = Duration.zero

    init(at start: ContinuousClock.Instant) {
        waitingSince = start
    }

    /// Restarts the clock after a period without outstanding records.
    mutating func began(at now: ContinuousClock.Instant) { waitingSince = now }

    mutating func acknowledged(at now: ContinuousClock.Instant) {
        if let last = lastAcknowledgement { longestGap = max(longestGap, now - max(last, waitingSince)) }
        lastAcknowledgement = now
    }

    /// How long the outstanding records have gone without any acknowledgement.
    func idleTime(at now: ContinuousClock.Instant) -> Duration {
        now - max(lastAcknowledgement ?? waitingSince, waitingSince)
    }
}

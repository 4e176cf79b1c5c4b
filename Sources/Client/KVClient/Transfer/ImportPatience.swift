/// For how long an import's records have waited for an acknowledgement.
///
/// While no record waits, time does not count: the input may be a pipe whose sender pauses.
struct ImportPatience {
    private var waitingSince: ContinuousClock.Instant
    /// When the last record was acknowledged.
    private(set) var lastAcknowledgement: ContinuousClock.Instant?
    /// The longest time between two acknowledgements while records waited.
    private(set) var longestGap = Duration.zero

    init(at start: ContinuousClock.Instant) {
        waitingSince = start
    }

    /// Records begin to wait, where none did.
    mutating func began(at now: ContinuousClock.Instant) { waitingSince = now }

    /// A record was acknowledged.
    mutating func acknowledged(at now: ContinuousClock.Instant) {
        if let last = lastAcknowledgement { longestGap = max(longestGap, now - max(last, waitingSince)) }
        lastAcknowledgement = now
    }

    /// For how long the records that wait have had no acknowledgement.
    func idleTime(at now: ContinuousClock.Instant) -> Duration {
        now - max(lastAcknowledgement ?? waitingSince, waitingSince)
    }
}

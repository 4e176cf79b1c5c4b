import KVShard

/// Gives the coordinator a turn after a slow round of the leader executor has refused its lock.
///
/// Otherwise one slow script after another would starve the group's transactions across groups. All times are in
/// monotonic nanoseconds.
struct ExecutorPause {
    /// When the executor may start its next round; nil if the coordinator is not owed a turn.
    private var end: UInt64?
    /// The bound on `end`, so that a job with many passes cannot make the waiting scripts time out.
    private var endMax: UInt64 = 0
    private var slowNanoseconds: UInt64 = 0
    private var patienceNanoseconds: UInt64 = 0
    /// The coordinator's round that is using the turn.
    private var round: RoundID?

    /// Whether the executor must not start a round now.
    mutating func lasts(at now: @autoclosure () -> UInt64) -> Bool {
        if let moment = end, now() >= moment { end = nil }
        return end != nil
    }

    /// Notes that a slow round is still running.
    mutating func noteSlowRound(lasting duration: UInt64, hasRefused: Bool, now: UInt64, _ settings: GroupSettings) {
        guard hasRefused || end != nil else { return }
        patienceNanoseconds = UInt64(settings.electionTicks) * settings.tickNanoseconds
        (end, slowNanoseconds, round) = (now + patienceNanoseconds, duration, nil)
        endMax = now + max(patienceNanoseconds, settings.requestTimeoutNanoseconds / 2)
    }

    /// Notes a step that has arrived while no round of the executor runs.
    mutating func note(_ command: RoundCommand, now: UInt64) {
        guard lasts(at: now) else { return }
        switch command.step {
        case .lock where round == nil || round == command.round, .part where round == command.round:
            (round, end) = (command.round, min(now + patienceNanoseconds, endMax))
        case .finish(let writes) where round == command.round:
            // A round without writes may have been refused by another group, whose slow script is about to end.
            end = writes == nil ? min(now + slowNanoseconds, end ?? now) : nil
        default: break
        }
    }
}

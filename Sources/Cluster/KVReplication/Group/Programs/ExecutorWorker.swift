/// A replica's running round of the leader executor, and the state that one round leaves for the next.
///
/// A worker cannot be interrupted, so a round may outlive its term, although its programs go to the next leader. If the
/// replica is elected again meanwhile, the new term holds back its writes until that round returns.
struct ExecutorWorker {
    /// The round that is on a worker, or whose large write is being logged.
    var round: ExecutorRound?
    /// The number of programs in the previous round; nil if the next round must wait until that round is applied.
    var lastCount: Int?
    /// Whether a step of the coordinator has arrived since `StepBypass` last examined the waiting steps.
    var hasNewSteps = false
    var pause = ExecutorPause()
    /// Garbage collection and trim entries that were held back because they would invalidate the running round.
    private var postponed: [[UInt8]] = []

    var isRunning: Bool { round != nil }

    /// Ends the round, and returns the postponed entries.
    mutating func endRound() -> [[UInt8]] {
        round = nil
        return exchange(&postponed, with: [])
    }

    /// Takes the programs away from a round whose worker is still running; its results must not be logged.
    func abandonRound() -> [HeldRequest] {
        guard let round, round.loggingDeadline == nil, !round.isAbandoned else { return [] }
        round.isAbandoned = true
        return round.programs
    }

    /// Holds back a garbage collection or history entry until the round ends.
    ///
    /// At most two entries are kept. Dropping the rest is safe, because a later search finds the same work again.
    mutating func postpone(_ payload: [UInt8]) { if postponed.count < 2 { postponed.append(payload) } }
}

extension GroupReplica {
    /// Whether the leader executor runs or has work waiting, so that other writes must wait.
    var executorHoldsWrites: Bool { executorWorker.isRunning || leaderTerm?.needsRound == true }

    /// Takes a round back from its worker, possibly after the term that began the round has ended.
    func roundReturned(_ round: ExecutorRound) {
        if let leaderTerm { return leaderTerm.finish(round, in: self) }
        if !round.isAbandoned, round.hasUnreadableKey { _ = avoidDisk() }
        _ = executorWorker.endRound()
        for program in round.programs where !round.isAbandoned { reroute(program) }
        giveBack()
        askForTurn()
    }
}

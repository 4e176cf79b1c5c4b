import KVRaft

// A turn visits only the replicas that are listed for it. A replica lists itself when it gets input, and stays listed
// while it has work. Each tick also lists all replicas that are awake, so a forgotten call only delays their work.
// Builds with assertions check on each tick that no call was forgotten.

extension GroupReplica {
    /// Whether `endTurn` or `apply` has work, now or once some condition outside this replica changes.
    package var hasTurnWork: Bool {
        guard stopReason == nil else { return false }
        return hasWritesInFlight || reads.count > 0 || barriers.count > 0 || pipeline.count > 0 || locks.hasNews
            || !expiryReads.isEmpty || expirySweep.hasWork || core.peek { $0.hasEffects }
    }

    /// Wakes this replica, and has it visited at the end of the turn.
    @inline(__always)
    func askForTurn() {
        wake()
        host.turnEnd.ask()
    }

    @inline(__always)
    func listForTurns() {
        guard !isListed else { return }
        isListed = true
        host.list(id)
    }
}

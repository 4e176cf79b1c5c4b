import KVRaft

// In each turn, the node visits only the replicas on its list of active groups. A replica adds itself to the list when
// it gets input, and stays listed while it has work.
//
// Each tick also lists all replicas that are awake, so a missing call to `askForTurn` only delays their work. Builds
// with assertions check on each tick that no such call is missing.

extension GroupReplica {
    /// Whether `endTurn` or `apply` has work, now or once some condition outside this replica changes.
    package var hasTurnWork: Bool {
        guard stopReason == nil else { return false }
        return hasWritesInFlight || reads.count > 0 || barriers.count > 0 || pipeline.count > 0 || hasLockNews
            || !expiryReads.isEmpty || expirySweep.hasWork || core.peek { $0.hasEffects }
    }

    /// Wakes this replica, and makes the node visit it at the end of the current turn.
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

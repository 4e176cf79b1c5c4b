import KVBase
import KVRaft

// Holds back writes while a shard is being split. See docs/design/splits.md.

extension LeaderTerm {
    fileprivate func resumeAfterSplit(in group: GroupReplica) {
        guard group.isPausedForSplit, group.hasAppliedItsTerm,
            !group.executorWorker.isRunning || group.settings.plantedBugs.contains(.proposesRoundInLaterTerm),
            !splitPause.isSplitInFlight(applied: group.core.log.applied),
            group.observer?.knowsRanges(of: group) != false
        else { return }
        splitPause.end()
        group.askForTurn()
        guard group.id != .controller, let locate = group.observer?.shardLocator else { return }
        proposals.relocate(by: locate)
        executor.relocate(by: locate)
        locks.queue.relocate(by: locate)
        if !locks.queue.isIdle { group.noteLockChange() }
    }
}

extension GroupReplica {
    /// Whether this replica is the leader, but proposes no writes because a split may be in progress (`SplitPause`).
    var isPausedForSplit: Bool { leaderTerm?.splitPause.lasts == true && isLeader }

    /// Ends the `SplitPause` if possible, and readdresses the waiting requests to the shards that now own their slots.
    package func resumeAfterSplit() { leaderTerm?.resumeAfterSplit(in: self) }
}

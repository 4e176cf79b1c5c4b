import KVBase
import KVRaft
import KVRequests
import KVShard
import KVStorage

// Splits a shard within its group. See docs/design/splits.md.
//
// 1. The shard's tables are linked into a tablet for the upper half, which one synced edit adds to the manifest.
// 2. Only then is the entry applied, which narrows the old tablet. After a crash in between, replay finds the upper
//    half in the manifest, and only narrows.

extension GroupReplica {
    /// Starts creating the tablet for a split's upper half; returns true if applying must wait for that tablet.
    func waitsForUpperHalf(_ order: ShardOrderEntry, _ entry: Entry) -> Bool {
        guard let whole = tablet(of: order.shard), let upper = order.upperHalf(of: whole.tablet.mark, at: entry),
            tablet(of: upper.shard) == nil
        else { return false }
        if settings.plantedBugs.contains(.narrowsBeforeManifest) {
            _ = try? machine.apply(entry, wantsReplies: false) { _, _ in }
        }
        link(whole, as: upper.shard, upper.mark)
        return true
    }

    /// Whether this replica is the leader, but proposes no writes because a split may be in progress (`SplitPause`).
    var isPausedForSplit: Bool { splitPause.lasts(in: core.term) && isLeader }

    /// Ends the `SplitPause` if possible, and readdresses the waiting requests to the shards that now own their slots.
    package func resumeAfterSplit() {
        guard isPausedForSplit, hasAppliedItsTerm,
            !executor.isRunning || settings.plantedBugs.contains(.proposesRoundInLaterTerm),
            !splitPause.isSplitInFlight(in: core.term, applied: core.log.applied),
            observer?.knowsRanges(of: self) != false
        else { return }
        splitPause.end(in: core.term)
        askForTurn()
        guard id != .controller, let locate = observer?.shardLocator else { return }
        proposals.relocate(by: locate)
        executor.relocate(by: locate)
        locks.queue.relocate(by: locate)
        if !locks.queue.isIdle { locks.noteChange() }
    }
}

import KVBase
import KVRaft

/// The state that a replica has only while it leads, for one term.
///
/// The replica creates it as soon as it wins an election. It drops it at the end of the turn in which it steps down,
/// after `giveBack`. Until then, the term exists although the replica no longer leads.
///
/// The following things outlive a term, and therefore belong to the replica:
/// - Logged writes (`LoggedWrites`), because the next leader may commit them.
/// - Reads, which followers serve too.
/// - Jobs on workers, which cannot be interrupted, and the positions of their searches. A job never holds the term that
///   started it. When it returns, it looks up the replica's current term.
///
/// The methods take the replica as an argument. A reference back to it would cost a slow retain for each use.
///
/// Home scheduler only.
final class LeaderTerm {
    let number: Term
    var proposals: Proposals
    var executor = LeaderExecutor()
    var unloggedRounds = UnloggedRounds()
    var plainWriteCredit = PlainWriteCredit()
    /// Whether the last round's programs have left no room for a batch that may wake blocked clients.
    var areWakingWritesOverdue = false
    var coldKeySampling = ColdKeySampling()
    var locks: LockKeeper.State
    var throttle = WriteThrottle()
    var splitPause = SplitPause()
    /// Nil unless the cluster has eviction rules.
    var eviction: GroupEviction?
    var followerDisks = FollowerDisks()
    var followerHealth = FollowerHealth()
    /// The index of the last internal command that was proposed.
    var lastControlIndex: LogIndex = 0
    /// The target of the last leadership transfer; it stays set if the transfer fails.
    var lastTransferTarget: NodeID?

    init(_ number: Term, _ settings: GroupSettings) {
        self.number = number
        proposals = Proposals(entryBytesMax: settings.entryBytesMax, plantedBugs: settings.plantedBugs)
        locks = LockKeeper.State(queue: LockQueue(plantedBugs: settings.plantedBugs))
    }

    var needsRound: Bool { executor.hasWaiting || proposals.filling.firstWakesClients }

    /// Returns the requests that are not logged to the router, because this leader cannot serve them.
    func giveBack(in group: GroupReplica) {
        while let filled = proposals.takeFilled() {
            filled.forEachRequest { group.observer?.reroute($0.bytes, item: $0.item, origin: $1) }
        }
        stopLogging(in: group)
        // If these waited for their worker, their clients' later writes would reach the next leader first.
        if !group.settings.plantedBugs.contains(.proposesRoundInLaterTerm) {
            for program in group.executorWorker.abandonRound() { group.reroute(program) }
        }
        for program in unloggedRounds.take(dueBy: .max) + executor.takeAll() { group.reroute(program) }
        LockKeeper(self, group)?.giveBack()
    }
}

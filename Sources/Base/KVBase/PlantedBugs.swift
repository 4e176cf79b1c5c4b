/// Bugs that tests switch on, to prove that the simulator finds them.
///
/// The set is empty by default, and no setting or flag of the server can fill it. Each bug is guarded by
/// `plantedBugs.contains(…)`; `scripts/mutate` skips the lines that say so.
package struct PlantedBugs: OptionSet, Sendable {
    /// One bit for each bug.
    package let rawValue: UInt64
    package init(rawValue: UInt64) { self.rawValue = rawValue }

    // MARK: Consensus

    /// Committed entries are applied before they are durable in the replica's own log.
    package static let appliedAheadOfOwnLog = PlantedBugs(rawValue: 1 << 0)
    /// A vote is sent before it is durable.
    package static let voteNotSynced = PlantedBugs(rawValue: 1 << 1)
    /// Entries of earlier terms are committed by counting their replicas (Raft 5.4.2).
    package static let commitOldTermByCounting = PlantedBugs(rawValue: 1 << 2)
    /// A follower does not compare the entry before an append.
    package static let skipPreviousEntryCheck = PlantedBugs(rawValue: 1 << 3)
    /// A stale durability report is accepted for entries that have since been overwritten.
    package static let stalePersistedAckAccepted = PlantedBugs(rawValue: 1 << 4)
    /// Entries are acknowledged, and the leader counts itself, before they are durable.
    package static let acknowledgeBeforeSync = PlantedBugs(rawValue: 1 << 5)
    /// A membership change that needs a joint step takes effect without one.
    package static let skipsJoint = PlantedBugs(rawValue: 1 << 6)
    /// A leader serves reads without confirming that it still leads.
    package static let readsWithoutRound = PlantedBugs(rawValue: 1 << 7)
    /// A follower serves reads at its applied index, without asking its leader.
    package static let followerReadsWithoutIndex = PlantedBugs(rawValue: 1 << 8)
    /// A lease counts from the arrival of the followers' answers.
    package static let leaseFromReceiveTime = PlantedBugs(rawValue: 1 << 9)
    /// A removed replica still counts for a commit.
    package static let removedStillCounted = PlantedBugs(rawValue: 1 << 10)

    // MARK: Log and identity

    /// The node's log reports entries as durable before they are synced.
    package static let logCompletesBeforeSync = PlantedBugs(rawValue: 1 << 11)
    /// A voter that lost its data is accepted again.
    package static let wipedVoter = PlantedBugs(rawValue: 1 << 12)
    /// After a restart, every committed entry counts as applied, whatever the tablets hold.
    package static let appliedIndexApart = PlantedBugs(rawValue: 1 << 13)

    // MARK: Applying entries

    /// An installed snapshot loses the rows of sessions.
    package static let snapshotDropsSessions = PlantedBugs(rawValue: 1 << 14)
    /// One entry is silently skipped.
    package static let losesAnEntry = PlantedBugs(rawValue: 1 << 15)
    /// Each replica judges expiry by its own clock instead of the entry's time.
    package static let expiresByLocalClock = PlantedBugs(rawValue: 1 << 16)

    // MARK: Moving shards

    /// A shard that is frozen for a move still takes writes.
    package static let writesFrozenShard = PlantedBugs(rawValue: 1 << 17)
    /// A shard is taken over, frozen or not, without comparing its hash.
    package static let skipsMoveCheck = PlantedBugs(rawValue: 1 << 18)
    /// A shard that is taken over loses the writes that were not yet flushed.
    package static let moveLosesLastWrites = PlantedBugs(rawValue: 1 << 19)

    // MARK: Administration

    /// Quorum checks count connected nodes without asking whether they still run.
    package static let skipsRollCall = PlantedBugs(rawValue: 1 << 20)

    // MARK: Placement

    /// A replica is reported gone before a majority has stored the configuration without it.
    package static let dropsReplicaEarly = PlantedBugs(rawValue: 1 << 21)
    /// A replica is deleted without a record in the node's log.
    package static let forgetsLogWithoutRecord = PlantedBugs(rawValue: 1 << 22)
    /// A shard moves between groups that are not on the same nodes.
    package static let skipsColocationCheck = PlantedBugs(rawValue: 1 << 23)
    /// A node keeps the files of a replica that has left its group.
    package static let keepsWhatIsGone = PlantedBugs(rawValue: 1 << 24)
    /// The placement driver does not count the moves that it has already ordered.
    package static let ignoresWhatIsUnderWay = PlantedBugs(rawValue: 1 << 25)
    /// A candidate asks only the voters of a configuration that has been replaced.
    package static let asksByOldConfiguration = PlantedBugs(rawValue: 1 << 26)
    /// A leader changes its membership based on a view of group 0 that predates the group's last change.
    package static let pursuesOldAim = PlantedBugs(rawValue: 1 << 27)
    /// A new group gets the group and replica numbers of a removed one.
    package static let reusesGroupNumber = PlantedBugs(rawValue: 1 << 28)
    /// A shard move counts as settled before a majority of the target has stored the shard.
    package static let settlesTooEarly = PlantedBugs(rawValue: 1 << 29)

    // MARK: Collections

    /// A transaction that is rolled back restores a collection's counter, but not its pages.
    package static let rollbackKeepsPages = PlantedBugs(rawValue: 1 << 30)
    /// RENAME does not tell the collector the new name of a collection.
    package static let collectorOverlooksRename = PlantedBugs(rawValue: 1 << 31)
    /// Other writes are logged between a program's run and its own entry.
    package static let releasesExecutorEarly = PlantedBugs(rawValue: 1 << 32)
    /// Collections are logged before all members have confirmed that they know them.
    package static let logsCollectionsEarly = PlantedBugs(rawValue: 1 << 33)
    /// A shard applies its part of an entry only if the entry's other shards have not changed since.
    package static let decidesConditionsAtApply = PlantedBugs(rawValue: 1 << 34)
    /// The leader executor proposes a round although another node has led since the round began.
    package static let proposesRoundInLaterTerm = PlantedBugs(rawValue: 1 << 35)

    // MARK: Joined requests

    /// A transaction is split by slot although one part can fail alone.
    package static let chainsWhatMayFail = PlantedBugs(rawValue: 1 << 50)
    /// Joined writes follow others in an entry that may have no room left for them.
    package static let joinsFullEntry = PlantedBugs(rawValue: 1 << 51)
    /// Each of several joined writes waits for a leader until a deadline of its own.
    package static let partsWaitApart = PlantedBugs(rawValue: 1 << 52)
    /// Joined reads are served one by one.
    package static let readsKeysApart = PlantedBugs(rawValue: 1 << 53)

    // MARK: Blocking commands

    /// An element is taken for a blocked client without a claim.
    package static let popsWithoutClaim = PlantedBugs(rawValue: 1 << 36)
    /// After a failure, a blocked client looks for its claim in the shard of its first key alone.
    package static let retryPopsSecondKey = PlantedBugs(rawValue: 1 << 37)
    /// A push that is logged as rows, such as LMOVE between two slots, wakes nobody.
    package static let pushWakesNobody = PlantedBugs(rawValue: 1 << 38)

    // MARK: The change stream

    /// A reader whose position has been trimmed is not told so, and continues with the changes that are left.
    package static let trimOvertakesReader = PlantedBugs(rawValue: 1 << 39)
}

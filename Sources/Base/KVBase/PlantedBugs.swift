/// Bugs that tests switch on, to prove that the simulator finds them.
///
/// The set is empty by default, and no server setting or flag can enable a bug. Each bug is guarded by
/// `plantedBugs.contains(…)`, and `scripts/mutate` skips lines with that guard.
package struct PlantedBugs: OptionSet, Sendable {
    /// One bit for each bug.
    package let rawValue: UInt128
    package init(rawValue: UInt128) { self.rawValue = rawValue }

    // MARK: Consensus

    /// Committed entries are applied before they are durable in the replica's own log.
    package static let appliedAheadOfOwnLog = PlantedBugs(rawValue: 1 << 0)
    /// A vote is sent before it is durable.
    package static let voteNotSynced = PlantedBugs(rawValue: 1 << 1)
    /// Entries of earlier terms are committed by counting their replicas (Raft 5.4.2).
    package static let commitOldTermByCounting = PlantedBugs(rawValue: 1 << 2)
    /// A follower appends entries without checking that its preceding entry matches the leader's.
    package static let skipPreviousEntryCheck = PlantedBugs(rawValue: 1 << 3)
    /// A stale durability report is accepted for entries that have since been overwritten.
    package static let stalePersistedAckAccepted = PlantedBugs(rawValue: 1 << 4)
    /// Entries are acknowledged before they are durable, and the leader counts its own unsynced copy toward the quorum.
    package static let acknowledgeBeforeSync = PlantedBugs(rawValue: 1 << 5)
    /// A membership change skips joint consensus although it is required.
    package static let skipsJoint = PlantedBugs(rawValue: 1 << 6)
    /// A leader serves reads without confirming that it still leads.
    package static let readsWithoutRound = PlantedBugs(rawValue: 1 << 7)
    /// A follower serves reads at its applied index, without asking its leader.
    package static let followerReadsWithoutIndex = PlantedBugs(rawValue: 1 << 8)
    /// A lease starts when the followers' replies arrive, instead of when the leader sent its messages.
    package static let leaseFromReceiveTime = PlantedBugs(rawValue: 1 << 9)
    /// A removed replica still counts for a commit.
    package static let removedStillCounted = PlantedBugs(rawValue: 1 << 10)
    /// A follower's read shares a read index that was requested before the read arrived.
    package static let joinsEarlierReadIndex = PlantedBugs(rawValue: 1 << 110)
    /// A leader gives a follower its read index, although the two may have been outvoted in a later term.
    package static let answersFollowerWithoutQuorum = PlantedBugs(rawValue: 1 << 111)

    // MARK: Log and identity

    /// The node's log reports entries as durable before they are synced.
    package static let logCompletesBeforeSync = PlantedBugs(rawValue: 1 << 11)
    /// A voter that lost its data is accepted again.
    package static let wipedVoter = PlantedBugs(rawValue: 1 << 12)
    /// After a restart, every committed entry is treated as applied, even if its changes are missing from the tablets.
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
    /// The target group takes over a shard without checking that it is frozen or that its hash matches.
    package static let skipsMoveCheck = PlantedBugs(rawValue: 1 << 18)
    /// A shard that is taken over loses the writes that were not yet flushed.
    package static let moveLosesLastWrites = PlantedBugs(rawValue: 1 << 19)

    // MARK: Administration

    /// Quorum checks count connected nodes without asking whether they still run.
    package static let skipsRollCall = PlantedBugs(rawValue: 1 << 20)

    // MARK: Placement

    /// A replica is reported as removed before a majority has stored the new configuration.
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
    /// A new group reuses the group id and replica ids of a removed group.
    package static let reusesGroupNumber = PlantedBugs(rawValue: 1 << 28)
    /// A shard move counts as settled before a majority of the target has stored the shard.
    package static let settlesTooEarly = PlantedBugs(rawValue: 1 << 29)

    // MARK: Collections

    /// A transaction that is rolled back restores a collection's counter, but not its pages.
    package static let rollbackKeepsPages = PlantedBugs(rawValue: 1 << 30)
    /// RENAME does not tell the garbage collector the collection's new name.
    package static let collectorOverlooksRename = PlantedBugs(rawValue: 1 << 31)
    /// Other writes can enter the log after a program has run but before its result is logged.
    package static let releasesExecutorEarly = PlantedBugs(rawValue: 1 << 32)
    /// Collection commands are logged before all members have confirmed support for them.
    package static let logsCollectionsEarly = PlantedBugs(rawValue: 1 << 33)
    /// A shard skips its part of a multi-shard entry if one of the other shards has changed in the meantime.
    package static let decidesConditionsAtApply = PlantedBugs(rawValue: 1 << 34)
    /// The leader executor proposes its results although another node became leader while they were being computed.
    package static let proposesRoundInLaterTerm = PlantedBugs(rawValue: 1 << 35)

    // MARK: Joined requests

    /// A transaction is split by slot even if one part could fail while the other parts succeed.
    package static let chainsWhatMayFail = PlantedBugs(rawValue: 1 << 50)
    /// Writes that must be logged together are added to a partly filled entry, which may not have room for all of them.
    package static let joinsFullEntry = PlantedBugs(rawValue: 1 << 51)
    /// Writes that must be logged together time out separately while they wait for a leader.
    package static let partsWaitApart = PlantedBugs(rawValue: 1 << 52)
    /// Reads that must be served together are served one by one.
    package static let readsKeysApart = PlantedBugs(rawValue: 1 << 53)

    // MARK: Redis connections

    /// A transaction of one slot is logged untried, although one of its commands could exceed a size limit.
    package static let logsWhatMayExceedLimit = PlantedBugs(rawValue: 1 << 100)
    /// The parts of a large write are applied with the random seed of the executor's previous round.
    package static let partsUseStaleSeed = PlantedBugs(rawValue: 1 << 101)
    /// A connection's later commands do not wait for its FLUSHDB or FLUSHALL.
    package static let flushIsOvertaken = PlantedBugs(rawValue: 1 << 102)
    /// Reads do not wait for an earlier WATCH, which reads the newest version if it needs the disk.
    package static let readOvertakesWatch = PlantedBugs(rawValue: 1 << 103)
    /// If a read runs late, the later reads of its connection keep their older results.
    package static let repeatsReadOutOfOrder = PlantedBugs(rawValue: 1 << 104)

    // MARK: Direct reads

    /// A loop's reads join a round that began before they arrived.
    package static let viewJoinsRunningRound = PlantedBugs(rawValue: 1 << 120)
    /// A replica publishes its shards although its round has failed, because its term has ended.
    package static let publishesViewOfOldTerm = PlantedBugs(rawValue: 1 << 121)
    /// A replica publishes a shard that has moved to another group.
    package static let publishesMovedShard = PlantedBugs(rawValue: 1 << 122)
    /// A connection's read is answered from a view although an earlier read, such as a WATCH, was handed back.
    package static let viewOvertakesRoutedRead = PlantedBugs(rawValue: 1 << 123)

    // MARK: Blocking commands

    /// An element is popped for a blocked client without recording the claim that makes a retry safe.
    package static let popsWithoutClaim = PlantedBugs(rawValue: 1 << 36)
    /// After a failure, a blocked client looks for an element that it already claimed only in the shard of its first
    /// key, and ignores the other shards.
    package static let retryPopsSecondKey = PlantedBugs(rawValue: 1 << 37)
    /// A push fails to wake blocked clients if the push is logged as raw rows, as happens for an LMOVE between two
    /// slots.
    package static let pushWakesNobody = PlantedBugs(rawValue: 1 << 38)

    // MARK: The change stream

    /// A reader whose position has been trimmed is not told so, and continues with the changes that are left.
    package static let trimOvertakesReader = PlantedBugs(rawValue: 1 << 39)

    // MARK: Transactions across groups

    /// A deposed coordinator's decision is accepted although its round is closed.
    package static let decidesInOldGeneration = PlantedBugs(rawValue: 1 << 40)
    /// A round that only reads is answered without logging its decision.
    package static let readsWithoutDecision = PlantedBugs(rawValue: 1 << 41)
    /// A leader never asks for the outcome of a round that still holds locks.
    package static let neverResolves = PlantedBugs(rawValue: 1 << 42)
    /// A shard forgets its last round when it unlocks, so a repeated lock is granted again.
    package static let forgetsLastRound = PlantedBugs(rawValue: 1 << 43)
    /// A round is reported as aborted although its decision can still be logged.
    package static let abortsWhileDeciding = PlantedBugs(rawValue: 1 << 44)
    /// A group that no longer serves shard 0 reports every round as aborted.
    package static let answersFromReleasedShard = PlantedBugs(rawValue: 1 << 45)
    /// Linearizable reads ignore locks.
    package static let readsLockedSlot = PlantedBugs(rawValue: 1 << 46)
    /// A read checks the locks when it arrives, instead of when it is served.
    package static let checksLockOnArrival = PlantedBugs(rawValue: 1 << 47)
    /// A job may write a slot that its round has not locked.
    package static let writesWithoutLock = PlantedBugs(rawValue: 1 << 48)
    /// A write set shares its entry with clients' writes, and is subject to that entry's limits.
    package static let finishesInFullEntry = PlantedBugs(rawValue: 1 << 49)
    /// A replica serves rows to a round without checking that the round holds their slots.
    package static let fetchesWithoutLock = PlantedBugs(rawValue: 1 << 54)
    /// A round decides expiry by the coordinator's clock instead of each shard's logged time.
    package static let expiresByCoordinator = PlantedBugs(rawValue: 1 << 55)
    /// A round keeps the time of its first lock in a shard, even for slots that it locks later.
    package static let keepsFirstTime = PlantedBugs(rawValue: 1 << 56)
    /// A shard is frozen for a move while a round holds locks in it.
    package static let freezesLockedShard = PlantedBugs(rawValue: 1 << 57)
    /// A round's further locks queue behind the requests that wait for that round.
    package static let waitsForOwnRound = PlantedBugs(rawValue: 1 << 58)
    /// Writes that must be logged together wait for locks separately.
    package static let admitsHalfAnMSET = PlantedBugs(rawValue: 1 << 59)
    /// The page cache's key omits the slot, so collections with the same id share their pages.
    package static let remembersWithoutSlot = PlantedBugs(rawValue: 1 << 60)
    /// A write set is stored although its round does not hold all of its slots.
    package static let finishesUnheldSlot = PlantedBugs(rawValue: 1 << 61)
    /// A backup omits the piece of log that completes the rounds between its groups' snapshots.
    package static let backsUpAcrossRound = PlantedBugs(rawValue: 1 << 62)
    /// A restore cuts each group's log by time, and ignores the coordinator's decisions.
    package static let restoresByTimeAlone = PlantedBugs(rawValue: 1 << 63)

    // MARK: Eviction

    /// A limit for one database also evicts the keys of other databases.
    package static let evictsProtectedDatabase = PlantedBugs(rawValue: 1 << 64)
    /// A volatile policy also evicts keys that have no expiry.
    package static let evictsKeyWithoutExpiry = PlantedBugs(rawValue: 1 << 65)

    // MARK: Splits

    /// The lower half is narrowed and flushed before the group's manifest lists the upper half.
    package static let narrowsBeforeManifest = PlantedBugs(rawValue: 1 << 66)
    /// After a split, one half removes expired keys that its tablet still stores but that belong to the other half.
    package static let sweepsForeignRow = PlantedBugs(rawValue: 1 << 67)
    /// A scan or FLUSHALL assumes that a shard's answer covers all its slots in the sender's map, even after a split.
    package static let coversByShardNumber = PlantedBugs(rawValue: 1 << 68)
    /// A node with an outdated shard map mistakes the lower half's changes for those of the whole shard.
    package static let readsHistoryByOldRange = PlantedBugs(rawValue: 1 << 69)
    /// A blocked client settles its claim once per shard in its node's map, instead of once per slot.
    package static let settlesByShard = PlantedBugs(rawValue: 1 << 70)
    /// The rows that a split gave to the other half are dropped although a snapshot from before the split is open.
    package static let cleansUnderSnapshot = PlantedBugs(rawValue: 1 << 71)
    /// The upper half starts without the shard's sessions.
    package static let splitLosesSessions = PlantedBugs(rawValue: 1 << 72)
    /// Writes are logged after a split that is not applied yet, so only their parts for other shards take effect.
    package static let splitsWithinRequest = PlantedBugs(rawValue: 1 << 73)
    /// The placement driver moves leaders after every change in load.
    package static let chasesLoad = PlantedBugs(rawValue: 1 << 74)

    // MARK: Sleeping groups

    /// A sleeping follower ignores both a missing heartbeat and group 0's notice that its leader is silent.
    package static let sleepsThroughDeath = PlantedBugs(rawValue: 1 << 75)
    /// A leader treats a follower that agreed to sleep as responsive, however long that follower stays silent.
    package static let countsSleepAsAnswer = PlantedBugs(rawValue: 1 << 76)

    // MARK: etcd keyspaces

    /// Each key that an etcd transaction changes gets its own revision.
    package static let revisionPerKey = PlantedBugs(rawValue: 1 << 77)
    /// An etcd transaction that changes nothing still increments the revision.
    package static let emptyWriteTakesRevision = PlantedBugs(rawValue: 1 << 78)
    /// An etcd range read does not see the earlier writes of its log entry.
    package static let rangeMissesStagedRows = PlantedBugs(rawValue: 1 << 79)
    /// A read at an old revision counts the keys beyond its limit as they are now, not as they were then.
    package static let countIgnoresRevision = PlantedBugs(rawValue: 1 << 80)
    /// A progress request is answered before the watches have received their events.
    package static let progressOvertakesEvents = PlantedBugs(rawValue: 1 << 81)
    /// A watch with a future start revision gets earlier events.
    package static let futureWatchStartsEarly = PlantedBugs(rawValue: 1 << 82)
    /// The changes at the compacted revision are garbage-collected too, although a watch may start there.
    package static let collectsCompactedRevision = PlantedBugs(rawValue: 1 << 83)
    /// A watch silently skips compacted events, instead of being cancelled.
    package static let watchSkipsCompacted = PlantedBugs(rawValue: 1 << 84)
    /// An expiry ends a lease even if a renewal was logged before it.
    package static let expiresRenewedLease = PlantedBugs(rawValue: 1 << 85)
    /// Lease timers follow the logged time, which can jump.
    package static let leaseByLoggedTime = PlantedBugs(rawValue: 1 << 86)
    /// A key stays attached to the lease that a put has replaced.
    package static let putKeepsOldLease = PlantedBugs(rawValue: 1 << 87)
    /// A serializable read uses a replica that lacks a write which the same node has acknowledged.
    package static let staleReadMissesOwnWrite = PlantedBugs(rawValue: 1 << 88)
    /// A recovered keyspace repeats revisions that clients have seen.
    package static let recoveryKeepsRevision = PlantedBugs(rawValue: 1 << 89)
}

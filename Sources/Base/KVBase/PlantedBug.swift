/// A bug that tests switch on, to prove that the simulator finds it.
///
/// The raw value is the bug's bit in `PlantedBugs`, so it must be below 128.
package enum PlantedBug: UInt8, CaseIterable, Sendable {
    // MARK: Consensus

    /// Committed entries are applied before they are durable in the replica's own log.
    case appliedAheadOfOwnLog = 0
    /// A vote is sent before it is durable.
    case voteNotSynced = 1
    /// Entries of earlier terms are committed by counting their replicas (Raft 5.4.2).
    case commitOldTermByCounting = 2
    /// A follower appends entries without checking that its preceding entry matches the leader's.
    case skipPreviousEntryCheck = 3
    /// A stale durability report is accepted for entries that have since been overwritten.
    case stalePersistedAckAccepted = 4
    /// Entries are acknowledged before they are durable, and the leader counts its own unsynced copy toward the quorum.
    case acknowledgeBeforeSync = 5
    /// A membership change skips joint consensus although it is required.
    case skipsJoint = 6
    /// A leader serves reads without confirming that it still leads.
    case readsWithoutRound = 7
    /// A follower serves reads at its applied index, without asking its leader.
    case followerReadsWithoutIndex = 8
    /// A lease starts when the followers' replies arrive, instead of when the leader sent its messages.
    case leaseFromReceiveTime = 9
    /// A removed replica still counts for a commit.
    case removedStillCounted = 10
    /// A follower's read shares a read index that was requested before the read arrived.
    case joinsEarlierReadIndex = 110
    /// A leader gives a follower its read index, although the two may have been outvoted in a later term.
    case answersFollowerWithoutQuorum = 111

    // MARK: Log and identity

    /// The node's log reports entries as durable before they are synced.
    case logCompletesBeforeSync = 11
    /// A voter that lost its data is accepted again.
    case wipedVoter = 12
    /// After a restart, every committed entry is treated as applied, even if its changes are missing from the tablets.
    case appliedIndexApart = 13

    // MARK: Applying entries

    /// An installed snapshot loses the rows of sessions.
    case snapshotDropsSessions = 14
    /// One entry is silently skipped.
    case losesAnEntry = 15
    /// Each replica judges expiry by its own clock instead of the entry's time.
    case expiresByLocalClock = 16

    // MARK: Moving shards

    /// A shard that is frozen for a move still takes writes.
    case writesFrozenShard = 17
    /// The target group takes over a shard without checking that it is frozen or that its hash matches.
    case skipsMoveCheck = 18
    /// A shard that is taken over loses the writes that were not yet flushed.
    case moveLosesLastWrites = 19

    // MARK: Administration

    /// Quorum checks count connected nodes without asking whether they still run.
    case skipsRollCall = 20

    // MARK: Placement

    /// A replica is reported as removed before a majority has stored the new configuration.
    case dropsReplicaEarly = 21
    /// A replica is deleted without a record in the node's log.
    case forgetsLogWithoutRecord = 22
    /// A shard moves between groups that are not on the same nodes.
    case skipsColocationCheck = 23
    /// A node keeps the files of a replica that has left its group.
    case keepsWhatIsGone = 24
    /// The placement driver does not count the moves that it has already ordered.
    case ignoresWhatIsUnderWay = 25
    /// A candidate asks only the voters of a configuration that has been replaced.
    case asksByOldConfiguration = 26
    /// A leader changes its membership based on a copy of group 0 that predates the group's last change.
    case pursuesOldAim = 27
    /// A new group reuses the group id and replica ids of a removed group.
    case reusesGroupNumber = 28
    /// A shard move counts as settled before a majority of the target has stored the shard.
    case settlesTooEarly = 29

    // MARK: Collections

    /// A transaction that is rolled back restores a collection's counter, but not its pages.
    case rollbackKeepsPages = 30
    /// RENAME does not tell the garbage collector the collection's new name.
    case collectorOverlooksRename = 31
    /// Other writes can enter the log after a program has run but before its result is logged.
    case releasesExecutorEarly = 32
    /// A shard skips its part of a multi-shard entry if one of the other shards has changed in the meantime.
    case decidesConditionsAtApply = 34
    /// The leader executor proposes its results although another node became leader while they were being computed.
    case proposesRoundInLaterTerm = 35

    // MARK: Joined requests

    /// Writes that must be logged together are added to a partly filled entry, which may not have room for all of them.
    case joinsFullEntry = 51
    /// Writes that must be logged together time out separately while they wait for a leader.
    case partsWaitApart = 52
    /// Reads that must be served together are served one by one.
    case readsKeysApart = 53

    // MARK: Redis connections

    /// A transaction of one slot is logged untried, although it writes.
    case logsWhatMayExceedLimit = 100
    /// The parts of a large write are applied with the random seed of the executor's previous round.
    case partsUseStaleSeed = 101
    /// A connection's later commands do not wait for its FLUSHDB or FLUSHALL.
    case flushIsOvertaken = 102
    /// Reads do not wait for an earlier WATCH, which reads the newest version if it needs the disk.
    case readOvertakesWatch = 103
    /// If a read runs late, the later reads of its connection keep their older results.
    case repeatsReadOutOfOrder = 104
    /// A sequence skips a job that must run alone, and runs the later ones.
    case runsPastStoppedJob = 124
    /// The commands of a sequence are sent again although its outcome is unknown.
    case resendsUnknownSequence = 125
    /// A message in a sequence is published when the sequence is sent.
    case publishesBeforeCommit = 126
    /// A round without an entry is answered before the entries that it saw are committed.
    case answersFromUncommittedRound = 105
    /// A round that saw a key expire logs no entry.
    case leavesExpiryUnlogged = 106

    // MARK: Direct reads

    /// A loop's reads join a round that began before they arrived.
    case viewJoinsRunningRound = 120
    /// A replica publishes its shards although its round has failed, because its term has ended.
    case publishesViewOfOldTerm = 121
    /// A replica publishes a shard that has moved to another group.
    case publishesMovedShard = 122
    /// A connection's read is answered from a view although an earlier read, such as a WATCH, was handed back.
    case viewOvertakesRoutedRead = 123

    // MARK: Blocking commands

    /// An element is popped for a blocked client without recording the claim that makes a retry safe.
    case popsWithoutClaim = 36
    /// After a failure, a blocked client looks for an element that it already claimed only in the shard of its first
    /// key, and ignores the other shards.
    case retryPopsSecondKey = 37
    /// A push fails to wake blocked clients if the push is logged as raw rows, as happens for an LMOVE between two
    /// slots.
    case pushWakesNobody = 38

    // MARK: The change stream

    /// A reader whose position has been trimmed is not told so, and continues with the changes that are left.
    case trimOvertakesReader = 39

    // MARK: Transactions across groups

    /// A deposed coordinator's decision is accepted although its round is closed.
    case decidesInOldGeneration = 40
    /// A round that only reads is answered without logging its decision.
    case readsWithoutDecision = 41
    /// A leader never asks for the outcome of a round that still holds locks.
    case neverResolves = 42
    /// A shard forgets its last round when it unlocks, so a repeated lock is granted again.
    case forgetsLastRound = 43
    /// A round is reported as aborted although its decision can still be logged.
    case abortsWhileDeciding = 44
    /// A group that no longer serves shard 0 reports every round as aborted.
    case answersFromReleasedShard = 45
    /// Linearizable reads ignore locks.
    case readsLockedSlot = 46
    /// A read checks the locks when it arrives, instead of when it is served.
    case checksLockOnArrival = 47
    /// A job may write a slot that its round has not locked.
    case writesWithoutLock = 48
    /// A write set shares its entry with clients' writes, and is subject to that entry's limits.
    case finishesInFullEntry = 49
    /// A replica serves rows to a round without checking that the round holds their slots.
    case fetchesWithoutLock = 54
    /// A round decides expiry by the coordinator's clock instead of each shard's logged time.
    case expiresByCoordinator = 55
    /// A round keeps the time of its first lock in a shard, even for slots that it locks later.
    case keepsFirstTime = 56
    /// A shard is frozen for a move while a round holds locks in it.
    case freezesLockedShard = 57
    /// A round's further locks queue behind the requests that wait for that round.
    case waitsForOwnRound = 58
    /// Writes that must be logged together wait for locks separately.
    case admitsHalfAnMSET = 59
    /// The page cache's key omits the slot, so collections with the same id share their pages.
    case remembersWithoutSlot = 60
    /// A write set is stored although its round does not hold all of its slots.
    case finishesUnheldSlot = 61
    /// A backup omits the piece of log that completes the rounds between its groups' snapshots.
    case backsUpAcrossRound = 62
    /// A restore cuts each group's log by time, and ignores the coordinator's decisions.
    case restoresByTimeAlone = 63

    // MARK: Eviction

    /// A limit for one database also evicts the keys of other databases.
    case evictsProtectedDatabase = 64
    /// A volatile policy also evicts keys that have no expiry.
    case evictsKeyWithoutExpiry = 65

    // MARK: Splits

    /// The lower half is narrowed and flushed before the group's manifest lists the upper half.
    case narrowsBeforeManifest = 66
    /// After a split, one half removes expired keys that its tablet still stores but that belong to the other half.
    case sweepsForeignRow = 67
    /// A scan or FLUSHALL assumes that a shard's answer covers all its slots in the sender's map, even after a split.
    case coversByShardNumber = 68
    /// A node with an outdated shard map mistakes the lower half's changes for those of the whole shard.
    case readsHistoryByOldRange = 69
    /// A blocked client settles its claim once per shard in its node's map, instead of once per slot.
    case settlesByShard = 70
    /// The rows that a split gave to the other half are dropped although a snapshot from before the split is open.
    case cleansUnderSnapshot = 71
    /// The upper half starts without the shard's sessions.
    case splitLosesSessions = 72
    /// Writes are logged after a split that is not applied yet, so only their parts for other shards take effect.
    case splitsWithinRequest = 73
    /// The placement driver moves leaders after every change in load.
    case chasesLoad = 74

    // MARK: Sleeping groups

    /// A sleeping follower ignores both a missing heartbeat and group 0's notice that its leader is silent.
    case sleepsThroughDeath = 75
    /// A leader treats a follower that agreed to sleep as responsive, however long that follower stays silent.
    case countsSleepAsAnswer = 76

    // MARK: etcd keyspaces

    /// Each key that an etcd transaction changes gets its own revision.
    case revisionPerKey = 77
    /// An etcd transaction that changes nothing still increments the revision.
    case emptyWriteTakesRevision = 78
    /// An etcd range read does not see the earlier writes of its log entry.
    case rangeMissesStagedRows = 79
    /// A read at an old revision counts the keys beyond its limit as they are now, not as they were then.
    case countIgnoresRevision = 80
    /// A progress request is answered before the watches have received their events.
    case progressOvertakesEvents = 81
    /// A watch with a future start revision gets earlier events.
    case futureWatchStartsEarly = 82
    /// The changes at the compacted revision are garbage-collected too, although a watch may start there.
    case collectsCompactedRevision = 83
    /// A watch silently skips compacted events, instead of being cancelled.
    case watchSkipsCompacted = 84
    /// An expiry ends a lease even if a renewal was logged before it.
    case expiresRenewedLease = 85
    /// Lease timers follow the logged time, which can jump.
    case leaseByLoggedTime = 86
    /// A key stays attached to the lease that a put has replaced.
    case putKeepsOldLease = 87
    /// A serializable read uses a replica that lacks a write which the same node has acknowledged.
    case staleReadMissesOwnWrite = 88
    /// A recovered keyspace repeats revisions that clients have seen.
    case recoveryKeepsRevision = 89

    // MARK: Standby zones

    /// A standby replica counts toward the majority that commits an entry.
    case countsStandbyReplica = 90
    /// A standby replica applies a round's writes before the standby has applied the round's decision.
    case finishesBeforeDecision = 91
    /// A recovery from the standby keeps entries whose causes the standby lacks.
    case recoversEntryWithoutCause = 92
    /// The recovery point ignores the group that lags most.
    case pointIgnoresLaggingGroup = 93
    /// A standby calls itself consistent right after it has installed a snapshot.
    case consistentAfterSnapshot = 94
    /// A survivor follows the old leader again if it restarts during a recovery.
    case followsOldLeaderAgain = 95
    /// The later parts of a long string are read from the newest state instead of a snapshot.
    case readsStringWithoutSnapshot = 96
    /// The write that takes over an upload's pages leaves their head with the upload's key.
    case uploadKeepsHead = 97
    /// A read of a long string that has lost its snapshot continues although the key has changed.
    case resumesChangedString = 98
}

import KVBase

/// Bugs that can be switched on in production code, to check that the simulation finds them.
package enum PlantedBug: String, CaseIterable, Sendable {
    /// Entries are acknowledged before they are synced.
    case acknowledgeBeforeSync = "acknowledge-before-sync"
    /// Entries are applied before they are durable in the replica's own log.
    case appliedAheadOfOwnLog = "applied-ahead-of-own-log"
    /// A voter that lost its data is readmitted as if it still had its log.
    case wipedVoter = "wiped-voter"
    /// A vote is sent before it is durable.
    case voteNotSynced = "vote-not-synced"
    /// A leader commits entries from earlier terms by counting replicas, which Raft forbids.
    case commitOldTerm = "commit-old-term"
    /// A follower accepts an append without checking that the preceding entry matches.
    case skipPreviousEntryCheck = "skip-previous-entry-check"
    /// A late sync confirmation for overwritten entries is taken to cover the entries that replaced them.
    case stalePersistedAck = "stale-persisted-ack"
    /// A replacement takes effect immediately, without joint consensus.
    case skipsJoint = "skips-joint"
    /// A leader serves reads without confirming its leadership.
    case readsWithoutRound = "reads-without-round"
    /// A leader's lease starts when the heartbeat replies arrive, instead of when the heartbeats were sent.
    case leaseFromReceiveTime = "lease-from-receive-time"
    /// After a restart everything that is committed counts as applied.
    case appliedIndexApart = "applied-index-apart"
    /// An installed snapshot loses the sessions.
    case snapshotDropsSessions = "snapshot-drops-sessions"
    /// One replica does not apply one entry.
    case losesAnEntry = "loses-an-entry"

    /// A removed member still counts towards a commit.
    case removedStillCounted = "removed-still-counted"
    /// Each replica decides expiry by its own clock.
    case expiresByLocalClock = "expires-by-local-clock"

    /// A shard that is frozen for a move still accepts writes.
    case writesFrozenShard = "writes-frozen-shard"
    /// A shard is taken over without verifying its hash.
    case skipsMoveCheck = "skips-move-check"
    /// A moved shard loses its last writes and deletions.
    case moveLosesLastWrites = "move-loses-last-writes"

    /// A replica is reported as removed before a majority knows of its removal.
    case dropsReplicaEarly = "drops-replica-early"
    /// A replica is deleted without a record in the node's log.
    case forgetsLogWithoutRecord = "forgets-log-without-record"
    /// A shard moves between groups on different nodes.
    case skipsColocationCheck = "skips-colocation-check"
    /// A node keeps the files of a replica that has left its group.
    case keepsWhatIsGone = "keeps-what-is-gone"
    /// The driver does not count the moves that it has already ordered.
    case ignoresWhatIsUnderWay = "ignores-what-is-under-way"
    /// An election counts the voters of a configuration that has been replaced.
    case asksByOldConfiguration = "asks-by-old-configuration"
    /// A leader changes its group's members based on a stale state of group 0.
    case pursuesOldAim = "pursues-old-aim"
    /// A new group reuses the ids of a removed group.
    case reusesGroupNumber = "reuses-group-number"
    /// A shard move is settled before a majority of the target holds the shard.
    case settlesTooEarly = "settles-too-early"

    /// A rollback restores a collection's counter, but not its pages.
    case rollbackKeepsPages = "rollback-keeps-pages"
    /// RENAME does not tell the collector the new name of a collection.
    case collectorOverlooksRename = "collector-overlooks-rename"
    /// Other writes can be logged after a script has run but before its changes are logged.
    case releasesExecutorEarly = "releases-executor-early"
    /// Collections are logged before all members support them.
    case logsCollectionsEarly = "logs-collections-early"
    /// A condition over several shards is decided when the entry is applied, so it can fail when the entry is replayed.
    case decidesConditionsAtApply = "decides-conditions-at-apply"

    /// A transaction is split by slot although one part can fail alone.
    case chainsWhatMayFail = "chains-what-may-fail"
    /// Joined writes are added to a partly filled log entry, although they may not all fit.
    case joinsFullEntry = "joins-full-entry"
    /// The parts of an atomic write time out separately while waiting for a leader.
    case partsWaitApart = "parts-wait-apart"
    /// A multi-key read fetches its keys one by one, instead of atomically.
    case readsKeysApart = "reads-keys-apart"

    /// The leader executor proposes its changes even if another leader has written since they were computed.
    case proposesRoundInLaterTerm = "proposes-round-in-later-term"
    /// The reply to a blocking pop is not stored, so the element is lost if the reply is lost.
    case popsWithoutClaim = "pops-without-claim"
    /// After a failure, a blocked client checks only its first key for an earlier pop, and so may pop twice.
    case retryPopsSecondKey = "retry-pops-second-key"
    /// A push does not wake the clients that wait for its key.
    case pushWakesNobody = "push-wakes-nobody"

    /// A consumer whose position has been trimmed continues without getting `compacted`.
    case trimOvertakesReader = "trim-overtakes-reader"

    /// A limit for one database also evicts the keys of other databases.
    case evictsProtectedDatabase = "evicts-protected-database"
    /// A volatile policy also evicts keys that have no expiry.
    case evictsKeyWithoutExpiry = "evicts-key-without-expiry"

    /// A deposed coordinator's decision is accepted although its round is closed.
    case decidesInOldGeneration = "decides-in-old-generation"
    /// A round that only reads is answered without logging its decision.
    case readsWithoutDecision = "reads-without-decision"
    /// A leader never asks for the outcome of a round that still holds locks.
    case neverResolves = "never-resolves"
    /// A shard forgets its last round when it unlocks, so a repeated lock is granted again.
    case forgetsLastRound = "forgets-last-round"
    /// A round is reported as aborted although its decision can still be logged.
    case abortsWhileDeciding = "aborts-while-deciding"
    /// A group that no longer serves shard 0 reports every round as aborted.
    case answersFromReleasedShard = "answers-from-released-shard"
    /// Linearizable reads ignore locks.
    case readsLockedSlot = "reads-locked-slot"
    /// A read checks the locks when it arrives, instead of when it is served.
    case checksLockOnArrival = "checks-lock-on-arrival"
    /// A job may write a slot that its round has not locked.
    case writesWithoutLock = "writes-without-lock"
    /// A write set shares its entry with clients' writes, and is subject to that entry's limits.
    case finishesInFullEntry = "finishes-in-full-entry"
    /// A replica serves rows to a round without checking that the round holds their slots.
    case fetchesWithoutLock = "fetches-without-lock"
    /// A round decides expiry by the coordinator's clock instead of each shard's logged time.
    case expiresByCoordinator = "expires-by-coordinator"
    /// A round keeps the time of its first lock in a shard, even for slots that it locks later.
    case keepsFirstTime = "keeps-first-time"
    /// A shard is frozen for a move while a round holds locks in it.
    case freezesLockedShard = "freezes-locked-shard"
    /// A round's further locks queue behind the requests that wait for that round.
    case waitsForOwnRound = "waits-for-own-round"
    /// Writes that must be logged together wait for locks separately.
    case admitsHalfAnMSET = "admits-half-an-mset"
    /// The page cache's key omits the slot, so collections with the same id share their pages.
    case remembersWithoutSlot = "remembers-without-slot"
    /// A write set is stored although its round does not hold all of its slots.
    case finishesUnheldSlot = "finishes-unheld-slot"
    /// The lower half is narrowed before the group's manifest lists the upper half.
    case narrowsBeforeManifest = "narrows-before-manifest"
    /// A node with an old shard map treats the lower half's answer as covering the whole shard.
    case coversByShardNumber = "covers-by-shard-number"
    /// A node with an old shard map settles a claim in only one half.
    case settlesByShard = "settles-by-shard"
    /// The upper half starts without the shard's sessions.
    case splitLosesSessions = "split-loses-sessions"
    /// Writes are logged right after a split, so only their parts for other shards take effect.
    case splitsWithinRequest = "splits-within-request"
    /// A node with an old map reads the lower half's changes as those of the whole shard.
    case readsHistoryByOldRange = "reads-history-by-old-range"
    /// A sleeping follower does not notice that its leader is silent.
    case sleepsThroughDeath = "sleeps-through-death"
    /// A leader treats a sleeping follower as responsive, however long the follower stays silent.
    case countsSleepAsAnswer = "counts-sleep-as-answer"

    /// Each key of a transaction takes a revision of its own.
    case revisionPerKey = "revision-per-key"
    /// A transaction that changes nothing takes a revision.
    case emptyWriteTakesRevision = "empty-write-takes-revision"
    /// A range does not see the earlier writes of its log entry.
    case rangeMissesStagedRows = "range-misses-staged-rows"
    /// A limited read at an old revision counts the remaining keys at the current revision.
    case countIgnoresRevision = "count-ignores-revision"
    /// A request for progress is answered before the watches have their events.
    case progressOvertakesEvents = "progress-overtakes-events"
    /// A watch with a future start revision gets earlier events.
    case futureWatchStartsEarly = "future-watch-starts-early"
    /// The changes at the compacted revision are collected too.
    case collectsCompactedRevision = "collects-compacted-revision"
    /// A watch continues after compacted events, instead of ending.
    case watchSkipsCompacted = "watch-skips-compacted"
    /// An expiry ends a lease even if a renewal was logged before it.
    case expiresRenewedLease = "expires-renewed-lease"
    /// Lease timers follow the logged time, which can jump.
    case leaseByLoggedTime = "lease-by-logged-time"
    /// A key stays attached to the lease that a put has replaced.
    case putKeepsOldLease = "put-keeps-old-lease"
    /// A serializable read uses a replica that lacks a write which the same node has acknowledged.
    case staleReadMissesOwnWrite = "stale-read-misses-own-write"
    /// A recovered keyspace repeats revisions that clients have seen.
    case recoveryKeepsRevision = "recovery-keeps-revision"

    /// An EXEC takes effect although one of its commands has exceeded a size limit.
    case logsWhatMayExceedLimit = "logs-what-may-exceed-limit"
    /// A read runs before an earlier WATCH of its connection has read the key's version.
    case readOvertakesWatch = "read-overtakes-watch"
    /// A large write is applied with another random seed than it ran with.
    case partsUseStaleSeed = "parts-use-stale-seed"
    /// A connection's later commands do not wait for its FLUSHDB or FLUSHALL.
    case flushIsOvertaken = "flush-is-overtaken"
    /// A read that has waited for memory sees newer data than the later reads of its connection.
    case repeatsReadOutOfOrder = "repeats-read-out-of-order"

    /// A follower's read shares an index that was requested before the read arrived.
    case joinsEarlierReadIndex = "joins-earlier-read-index"

    /// Enables the bug, and the faults needed to expose it.
    package func plant(in options: inout SimulationOptions) {
        // The recorded seeds need the course that a run has if followers apply each entry immediately.
        options.appliesInRuns = false
        switch self {
        case .acknowledgeBeforeSync: options.bugs.insert(.acknowledgeBeforeSync)
        case .appliedAheadOfOwnLog: options.bugs.insert(.appliedAheadOfOwnLog)
        case .wipedVoter:
            options.bugs.insert(.wipedVoter)
            options.faults.insert(.wipe)
        case .voteNotSynced: options.bugs.insert(.voteNotSynced)
        case .commitOldTerm: options.bugs.insert(.commitOldTermByCounting)
        case .skipPreviousEntryCheck: options.bugs.insert(.skipPreviousEntryCheck)
        case .skipsJoint:
            options.bugs.insert(.skipsJoint)
            options.faults.insert(.membership)
            options.operations = max(options.operations, 1_000)
        case .readsWithoutRound:
            // The bug shows only if a client reads from a partitioned leader after a write elsewhere, so use long runs
            // with partitions.
            options.bugs.insert(.readsWithoutRound)
            options.faults = [.partition, .clock]
            options.clients = 12
            options.keys = 3
            options.operations = max(options.operations, 1_500)
        case .leaseFromReceiveTime:
            // The bug shows only in a lease read at a replaced leader after a write elsewhere. That is rare, because
            // leases are short and elections take time.
            options.bugs.insert(.leaseFromReceiveTime)
            options.leases = true
            options.faults = [.clock, .lag]
            options.clients = 24
            options.keys = 3
            options.operations = max(options.operations, 6_000)
        case .appliedIndexApart: options.bugs.insert(.appliedIndexApart)
        case .snapshotDropsSessions: options.bugs.insert(.snapshotDropsSessions)
        case .losesAnEntry:
            options.bugs.insert(.losesAnEntry)
            options.buggyNode = NodeID(2)
        case .removedStillCounted:
            options.bugs.insert(.removedStillCounted)
            options.faults.insert(.membership)
            options.operations = max(options.operations, 1_000)
        case .writesFrozenShard:
            options.bugs.insert(.writesFrozenShard)
            options.faults.insert(.moves)
        case .skipsMoveCheck:
            options.bugs.insert(.skipsMoveCheck)
            options.faults.insert(.moves)
        case .moveLosesLastWrites:
            options.bugs.insert(.moveLosesLastWrites)
            options.faults.insert(.moves)
        case .expiresByLocalClock: options.bugs.insert(.expiresByLocalClock)
        case .stalePersistedAck: options.bugs.insert(.stalePersistedAckAccepted)
        case .dropsReplicaEarly: options.plantWithPlacement(.dropsReplicaEarly)
        case .forgetsLogWithoutRecord: options.plantWithPlacement(.forgetsLogWithoutRecord)
        case .skipsColocationCheck: options.plantWithPlacement(.skipsColocationCheck)
        case .keepsWhatIsGone: options.plantWithPlacement(.keepsWhatIsGone)
        case .ignoresWhatIsUnderWay: options.plantWithPlacement(.ignoresWhatIsUnderWay)
        case .asksByOldConfiguration: options.plantWithPlacement(.asksByOldConfiguration)
        case .pursuesOldAim: options.plantWithPlacement(.pursuesOldAim)
        case .reusesGroupNumber: options.plantWithPlacement(.reusesGroupNumber)
        case .settlesTooEarly: options.plantWithPlacement(.settlesTooEarly)
        case .rollbackKeepsPages: options.plantWithCollections(.rollbackKeepsPages)
        case .collectorOverlooksRename: options.plantWithCollections(.collectorOverlooksRename)
        case .releasesExecutorEarly: options.plantWithCollections(.releasesExecutorEarly)
        case .decidesConditionsAtApply: options.plantWithCollections(.decidesConditionsAtApply)
        case .chainsWhatMayFail: options.plantWithAtomicity(.chainsWhatMayFail)
        case .joinsFullEntry: options.plantWithAtomicity(.joinsFullEntry)
        case .partsWaitApart: options.plantWithAtomicity(.partsWaitApart)
        case .readsKeysApart: options.plantWithAtomicity(.readsKeysApart)
        case .proposesRoundInLaterTerm: options.plantWithApplications(.proposesRoundInLaterTerm)
        case .popsWithoutClaim: options.plantWithApplications(.popsWithoutClaim)
        case .retryPopsSecondKey: options.plantWithApplications(.retryPopsSecondKey)
        case .pushWakesNobody: options.plantWithApplications(.pushWakesNobody)
        case .trimOvertakesReader:
            options.bugs.insert(.trimOvertakesReader)
            options.changes = true
        case .readsHistoryByOldRange:
            options.bugs.insert(.readsHistoryByOldRange)
            (options.changes, options.splits) = (true, true)
        case .evictsProtectedDatabase: options.plantWithEviction(.evictsProtectedDatabase)
        case .evictsKeyWithoutExpiry: options.plantWithEviction(.evictsKeyWithoutExpiry)
        case .logsCollectionsEarly:
            options.plantWithCollections(.logsCollectionsEarly)
            options.upgrades = true
        case .decidesInOldGeneration: options.plant(.decidesInOldGeneration, in: .deposedWriter)
        case .readsWithoutDecision: options.plant(.readsWithoutDecision, in: .deposedReader)
        case .neverResolves: options.plant(.neverResolves, in: .killedCoordinator)
        case .forgetsLastRound: options.plant(.forgetsLastRound, in: .repeatedLock)
        case .abortsWhileDeciding: options.plant(.abortsWhileDeciding, in: .deposedWriter)
        case .answersFromReleasedShard: options.plant(.answersFromReleasedShard, in: .resolveDuringMove)
        case .readsLockedSlot: options.plant(.readsLockedSlot, in: .readBetweenFinishes)
        case .checksLockOnArrival: options.plant(.checksLockOnArrival, in: .expiryUnderLock)
        case .writesWithoutLock: options.plant(.writesWithoutLock, in: .blindWrite)
        case .finishesInFullEntry: options.plant(.finishesInFullEntry, in: .fullEntry)
        case .fetchesWithoutLock: options.plant(.fetchesWithoutLock, in: .fetchAtDeposedLeader)
        case .expiresByCoordinator: options.plant(.expiresByCoordinator, in: .fastClock)
        case .keepsFirstTime: options.plant(.keepsFirstTime, in: .expiryBetweenLocks)
        case .freezesLockedShard: options.plant(.freezesLockedShard, in: .moveUnderLock)
        case .waitsForOwnRound: options.plant(.waitsForOwnRound, in: .secondLock)
        case .admitsHalfAnMSET: options.plant(.admitsHalfAnMSET, in: .halfLockedMSET)
        case .remembersWithoutSlot: options.plant(.remembersWithoutSlot, in: .equalCollectionIDs)
        case .finishesUnheldSlot: options.plant(.finishesUnheldSlot, in: .lostSecondLock)
        case .narrowsBeforeManifest: options.plant(.narrowsBeforeManifest, around: .powerLoss)
        case .coversByShardNumber: options.plant(.coversByShardNumber, around: .scanByOldMap)
        case .settlesByShard: options.plant(.settlesByShard, around: .claimByOldMap)
        case .splitLosesSessions: options.plant(.splitLosesSessions, around: .retriedWrite)
        case .splitsWithinRequest: options.plant(.splitsWithinRequest, around: .joinedWrites)
        case .sleepsThroughDeath: options.plant(.sleepsThroughDeath, during: .frozenLeader)
        case .countsSleepAsAnswer: options.plant(.countsSleepAsAnswer, during: .lostReplicas)
        case .revisionPerKey: options.plant(.revisionPerKey, for: .transactions)
        case .emptyWriteTakesRevision: options.plant(.emptyWriteTakesRevision, for: .transactions)
        case .rangeMissesStagedRows: options.plant(.rangeMissesStagedRows, for: .transactions)
        case .countIgnoresRevision: options.plant(.countIgnoresRevision, for: .transactions)
        case .progressOvertakesEvents: options.plant(.progressOvertakesEvents, for: .watches)
        case .futureWatchStartsEarly: options.plant(.futureWatchStartsEarly, for: .watches)
        case .collectsCompactedRevision: options.plant(.collectsCompactedRevision, for: .collection)
        case .watchSkipsCompacted: options.plant(.watchSkipsCompacted, for: .watches)
        case .expiresRenewedLease: options.plant(.expiresRenewedLease, for: .leases)
        case .leaseByLoggedTime: options.plant(.leaseByLoggedTime, for: .leases)
        case .putKeepsOldLease: options.plant(.putKeepsOldLease, for: .collection)
        case .staleReadMissesOwnWrite: options.plant(.staleReadMissesOwnWrite, for: .laggingReplica)
        case .recoveryKeepsRevision: options.plant(.recoveryKeepsRevision, for: .recovery)
        case .logsWhatMayExceedLimit: options.plantWithSessions(.logsWhatMayExceedLimit)
        case .readOvertakesWatch: options.plantWithSessions(.readOvertakesWatch)
        case .partsUseStaleSeed: options.plantWithSessions(.partsUseStaleSeed)
        case .flushIsOvertaken: options.plantWithSessions(.flushIsOvertaken)
        case .repeatsReadOutOfOrder: options.plantWithSessions(.repeatsReadOutOfOrder)
        case .joinsEarlierReadIndex:
            // The bug shows only in a read that closely follows a write of its key, so many clients share few keys.
            options.bugs.insert(.joinsEarlierReadIndex)
            options.faults = [.loss, .reordering]
            (options.clients, options.keys, options.operations) = (12, 3, max(options.operations, 1_500))
            return
        }
        // The recorded seeds of the other bugs need the course that a run has if leaders serve all reads.
        if !options.sessions, options.race == nil { options.readsAtFollowers = false }
    }
}

extension SimulationOptions {
    /// Enables the bug, and selects the race that exposes it unless the run uses random transactions.
    fileprivate mutating func plant(_ bug: PlantedBugs, in race: TransactionRace) {
        bugs.insert(bug)
        if !transactions { self.race = race }
    }

    /// Enables the bug, and selects the race that exposes it unless the run uses random splits.
    fileprivate mutating func plant(_ bug: PlantedBugs, around race: SplitRace) {
        bugs.insert(bug)
        if !splits { splitRace = splitRace ?? race }
    }

    fileprivate mutating func plant(_ bug: PlantedBugs, during race: SleepRace) {
        bugs.insert(bug)
        sleepRace = sleepRace ?? race
    }

    /// Enables the bug, and selects the scenario that exposes it unless the run uses random etcd clients.
    fileprivate mutating func plant(_ bug: PlantedBugs, for scenario: EtcdScenario) {
        bugs.insert(bug)
        if !etcd { etcdScenario = etcdScenario ?? scenario }
    }

    fileprivate mutating func plantWithPlacement(_ bug: PlantedBugs) {
        bugs.insert(bug)
        faults.insert(.placement)
    }

    fileprivate mutating func plantWithAtomicity(_ bug: PlantedBugs) {
        bugs.insert(bug)
        checksAtomicity = true
    }

    fileprivate mutating func plantWithApplications(_ bug: PlantedBugs) {
        bugs.insert(bug)
        useApplications()
    }

    fileprivate mutating func plantWithSessions(_ bug: PlantedBugs) {
        bugs.insert(bug)
        if !sessions { useSessions() }
    }

    fileprivate mutating func plantWithEviction(_ bug: PlantedBugs) {
        bugs.insert(bug)
        useEviction()
    }

    fileprivate mutating func plantWithCollections(_ bug: PlantedBugs) {
        bugs.insert(bug)
        collections = true
    }
}

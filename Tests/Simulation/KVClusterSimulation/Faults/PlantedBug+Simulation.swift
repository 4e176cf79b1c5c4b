package import KVBase

extension PlantedBug {
    /// The bugs that `kvsim --bug` can plant.
    package static let simulated = allCases.filter { !unsimulated.contains($0) }

    /// These bugs have tests of their own, because no run of `Simulation` is set up to expose them.
    private static let unsimulated: Set<PlantedBug> = [
        .followerReadsWithoutIndex, .answersFollowerWithoutQuorum, .logCompletesBeforeSync, .skipsRollCall,
        .viewJoinsRunningRound, .publishesViewOfOldTerm, .publishesMovedShard, .viewOvertakesRoutedRead,
        .backsUpAcrossRound, .restoresByTimeAlone, .sweepsForeignRow, .cleansUnderSnapshot, .chasesLoad,
        .leavesExpiryUnlogged,
    ]

    /// These bugs need a run with two sites, which they leave as it is.
    private static let ofSites: Set<PlantedBug> = [
        .countsStandbyReplica, .finishesBeforeDecision, .recoversEntryWithoutCause, .pointIgnoresLaggingGroup,
        .consistentAfterSnapshot, .followsOldLeaderAgain,
    ]

    /// Finds a simulated bug by its name.
    package init?(name: String) {
        guard let bug = Self.simulated.first(where: { $0.name == name }) else { return nil }
        self = bug
    }

    /// The name for `kvsim --bug` and for fixtures, such as `vote-not-synced`.
    package var name: String {
        if self == .commitOldTermByCounting { return "commit-old-term" }
        if self == .stalePersistedAckAccepted { return "stale-persisted-ack" }
        var name = ""
        for letter in "\(self)" {
            if letter.isUppercase, name.last?.isLowercase == true { name.append("-") }
            name.append(letter)
        }
        return name.lowercased()
    }

    /// Enables the bug, and the faults needed to expose it.
    package func plant(in options: inout SimulationOptions) {
        options.bugs.insert(self)
        if Self.ofSites.contains(self) {
            options.hasSites = true
            return
        }
        // The recorded seeds need the course that a run has if followers apply each entry immediately.
        options.appliesInRuns = false
        addFaults(to: &options)
        chooseClients(in: &options)
        chooseSequence(in: &options)
        // The recorded seeds of the other bugs need the course that a run has if leaders serve all reads.
        if self != .joinsEarlierReadIndex, !options.sessions, options.race == nil { options.readsAtFollowers = false }
    }

    private func addFaults(to options: inout SimulationOptions) {
        switch self {
        case .wipedVoter: options.faults.insert(.wipe)
        case .skipsJoint, .removedStillCounted:
            options.faults.insert(.membership)
            options.operations = max(options.operations, 1_000)
        case .readsWithoutRound:
            // The bug shows only if a client reads from a partitioned leader after a write elsewhere, so use long runs
            // with partitions.
            options.faults = [.partition, .clock]
            (options.clients, options.keys, options.operations) = (12, 3, max(options.operations, 1_500))
        case .leaseFromReceiveTime:
            // The bug shows only in a lease read at a replaced leader after a write elsewhere. That is rare, because
            // leases are short and elections take time.
            options.leases = true
            options.faults = [.clock, .lag]
            (options.clients, options.keys, options.operations) = (24, 3, max(options.operations, 6_000))
        case .joinsEarlierReadIndex:
            // The bug shows only in a read that closely follows a write of its key, so many clients share few keys.
            options.faults = [.loss, .reordering]
            (options.clients, options.keys, options.operations) = (12, 3, max(options.operations, 1_500))
        case .losesAnEntry: options.buggyNode = NodeID(2)
        case .writesFrozenShard, .skipsMoveCheck, .moveLosesLastWrites: options.faults.insert(.moves)
        case .dropsReplicaEarly, .forgetsLogWithoutRecord, .skipsColocationCheck, .keepsWhatIsGone,
            .ignoresWhatIsUnderWay, .asksByOldConfiguration, .pursuesOldAim, .reusesGroupNumber, .settlesTooEarly:
            options.faults.insert(.placement)
        default: break
        }
    }

    private func chooseClients(in options: inout SimulationOptions) {
        switch self {
        case .rollbackKeepsPages, .collectorOverlooksRename, .releasesExecutorEarly, .decidesConditionsAtApply:
            options.collections = true
        case .joinsFullEntry, .partsWaitApart, .readsKeysApart: options.checksAtomicity = true
        case .proposesRoundInLaterTerm, .popsWithoutClaim, .retryPopsSecondKey, .pushWakesNobody:
            options.useApplications()
        case .trimOvertakesReader: options.changes = true
        case .readsHistoryByOldRange: (options.changes, options.splits) = (true, true)
        case .evictsProtectedDatabase, .evictsKeyWithoutExpiry: options.useEviction()
        case .logsWhatMayExceedLimit, .readOvertakesWatch, .partsUseStaleSeed, .flushIsOvertaken,
            .repeatsReadOutOfOrder, .runsPastStoppedJob, .resendsUnknownSequence, .publishesBeforeCommit,
            .answersFromUncommittedRound:
            if !options.sessions { options.useSessions() }
        case .readsStringWithoutSnapshot, .uploadKeepsHead, .resumesChangedString:
            if !options.strings { options.useStrings() }
        default: break
        }
    }

    private func chooseSequence(in options: inout SimulationOptions) {
        switch self {
        case .decidesInOldGeneration, .abortsWhileDeciding: options.playRound(.deposedWriter)
        case .readsWithoutDecision: options.playRound(.deposedReader)
        case .neverResolves: options.playRound(.killedCoordinator)
        case .forgetsLastRound: options.playRound(.repeatedLock)
        case .answersFromReleasedShard: options.playRound(.resolveDuringMove)
        case .readsLockedSlot: options.playRound(.readBetweenFinishes)
        case .checksLockOnArrival: options.playRound(.expiryUnderLock)
        case .writesWithoutLock: options.playRound(.blindWrite)
        case .finishesInFullEntry: options.playRound(.fullEntry)
        case .fetchesWithoutLock: options.playRound(.fetchAtDeposedLeader)
        case .expiresByCoordinator: options.playRound(.fastClock)
        case .keepsFirstTime: options.playRound(.expiryBetweenLocks)
        case .freezesLockedShard: options.playRound(.moveUnderLock)
        case .waitsForOwnRound: options.playRound(.secondLock)
        case .admitsHalfAnMSET: options.playRound(.halfLockedMSET)
        case .remembersWithoutSlot: options.playRound(.equalCollectionIDs)
        case .finishesUnheldSlot: options.playRound(.lostSecondLock)
        case .narrowsBeforeManifest: options.playSplit(.powerLoss)
        case .coversByShardNumber: options.playSplit(.scanByOldMap)
        case .settlesByShard: options.playSplit(.claimByOldMap)
        case .splitLosesSessions: options.playSplit(.retriedWrite)
        case .splitsWithinRequest: options.playSplit(.joinedWrites)
        case .sleepsThroughDeath: options.playSleep(.frozenLeader)
        case .countsSleepAsAnswer: options.playSleep(.lostReplicas)
        case .revisionPerKey, .emptyWriteTakesRevision, .rangeMissesStagedRows, .countIgnoresRevision:
            options.playEtcd(.transactions)
        case .progressOvertakesEvents, .futureWatchStartsEarly, .watchSkipsCompacted: options.playEtcd(.watches)
        case .collectsCompactedRevision, .putKeepsOldLease: options.playEtcd(.collection)
        case .expiresRenewedLease, .leaseByLoggedTime: options.playEtcd(.leases)
        case .staleReadMissesOwnWrite: options.playEtcd(.laggingReplica)
        case .recoveryKeepsRevision: options.playEtcd(.recovery)
        default: break
        }
    }
}

extension SimulationOptions {
    /// Selects the race, unless the run uses random transactions.
    fileprivate mutating func playRound(_ race: TransactionRace) {
        if !transactions { self.race = race }
    }

    /// Selects the race, unless the run uses random splits.
    fileprivate mutating func playSplit(_ race: SplitRace) {
        if !splits { splitRace = splitRace ?? race }
    }

    fileprivate mutating func playSleep(_ race: SleepRace) { sleepRace = sleepRace ?? race }

    /// Selects the scenario, unless the run uses random etcd clients.
    fileprivate mutating func playEtcd(_ scenario: EtcdScenario) {
        if !etcd { etcdScenario = etcdScenario ?? scenario }
    }
}

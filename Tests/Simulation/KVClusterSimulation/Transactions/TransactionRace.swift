import KVBase
import KVNode

/// A fixed sequence of steps that brings a transaction across groups to a moment that random faults rarely hit.
///
/// The seed only varies the timing. The method with the race's name describes it.
package enum TransactionRace: String, CaseIterable, Sendable {
    case deposedWriter = "deposed-writer"
    case deposedReader = "deposed-reader"
    case killedCoordinator = "killed-coordinator"
    case repeatedLock = "repeated-lock"
    case resolveDuringMove = "resolve-during-move"
    case fetchAtDeposedLeader = "fetch-at-deposed-leader"
    case moveUnderLock = "move-under-lock"
    case frozenCoordinator = "frozen-coordinator"
    case stoppedCoordinator = "stopped-coordinator"
    case readBetweenFinishes = "read-between-finishes"
    case expiryUnderLock = "expiry-under-lock"
    case blindWrite = "blind-write"
    case fullEntry = "full-entry"
    case fastDestination = "fast-destination"
    case fastClock = "fast-clock"
    case expiryBetweenLocks = "expiry-between-locks"
    case secondLock = "second-lock"
    case halfLockedMSET = "half-locked-mset"
    case equalCollectionIDs = "equal-collection-ids"
    case hotSlot = "hot-slot"
    case keyOrder = "key-order"
    case longJob = "long-job"
    case slowScriptAtCoordinator = "slow-script-at-coordinator"
    case slowScriptAtParticipant = "slow-script-at-participant"
    case slowScriptsInTurn = "slow-scripts-in-turn"
    case lostSecondLock = "lost-second-lock"
    case fullDisk = "full-disk"
    case hungCoordinatorDisk = "hung-coordinator-disk"
    case lostMajority = "lost-majority"
    case recoveredParticipant = "recovered-participant"
    case recoveredCoordinator = "recovered-coordinator"

    func run(seed: UInt64, _ options: SimulationOptions) throws -> SimulationTotals {
        let separatesGroups = [.lostSecondLock, .fullDisk, .recoveredParticipant, .recoveredCoordinator].contains(self)
        let stage = try TransactionStage(seed: seed, options, separatesGroups: separatesGroups) { settings in
            if self == .longJob { settings.group.requestTimeoutNanoseconds = 1_000_000_000 }
            if self == .fullEntry { settings.group.entryBytesMax = 1 << 20 }
        }
        try play(on: stage)
        try stage.audit()
        var totals = SimulationTotals()
        totals.runs = 1
        return totals
    }

    private func play(on stage: TransactionStage) throws {
        switch self {
        case .deposedWriter: try CoordinatorRaces(stage: stage).deposedWriter()
        case .deposedReader: try CoordinatorRaces(stage: stage).deposedReader()
        case .killedCoordinator: try CoordinatorRaces(stage: stage).killedCoordinator()
        case .repeatedLock: try CoordinatorRaces(stage: stage).repeatedLock()
        case .resolveDuringMove: try CoordinatorRaces(stage: stage).resolveDuringMove()
        case .fetchAtDeposedLeader: try CoordinatorRaces(stage: stage).fetchAtDeposedLeader()
        case .moveUnderLock: try CoordinatorRaces(stage: stage).moveUnderLock()
        case .frozenCoordinator: try CoordinatorRaces(stage: stage).frozenCoordinator()
        case .stoppedCoordinator: try CoordinatorRaces(stage: stage).stoppedCoordinator()
        case .readBetweenFinishes: try LockRaces(stage: stage).readBetweenFinishes()
        case .expiryUnderLock: try LockRaces(stage: stage).expiryUnderLock()
        case .blindWrite: try LockRaces(stage: stage).blindWrite()
        case .fullEntry: try LockRaces(stage: stage).fullEntry()
        case .fastDestination: try LockRaces(stage: stage).fastDestination()
        case .fastClock: try LockRaces(stage: stage).fastClock()
        case .expiryBetweenLocks: try LockRaces(stage: stage).expiryBetweenLocks()
        case .secondLock: try LockRaces(stage: stage).secondLock()
        case .halfLockedMSET: try LockRaces(stage: stage).halfLockedMSET()
        case .equalCollectionIDs: try LockRaces(stage: stage).equalCollectionIDs()
        case .hotSlot: try LockRaces(stage: stage).hotSlot()
        case .keyOrder: try OneGroupRaces(stage: stage).keyOrder()
        case .longJob: try OneGroupRaces(stage: stage).longJob()
        case .slowScriptAtCoordinator: try SlowScriptRaces(stage: stage).slowScriptAtCoordinator()
        case .slowScriptAtParticipant: try SlowScriptRaces(stage: stage).slowScriptAtParticipant()
        case .slowScriptsInTurn: try SlowScriptRaces(stage: stage).slowScriptsInTurn()
        case .lostSecondLock: try OutageRaces(stage: stage).lostSecondLock()
        case .fullDisk: try OutageRaces(stage: stage).fullDisk()
        case .hungCoordinatorDisk: try OutageRaces(stage: stage).hungCoordinatorDisk()
        case .lostMajority: try OutageRaces(stage: stage).lostMajority()
        case .recoveredParticipant: try OutageRaces(stage: stage).recoveredParticipant()
        case .recoveredCoordinator: try OutageRaces(stage: stage).recoveredCoordinator()
        }
    }
}

import KVBase

/// A fixed sequence of steps around a split; the seed only varies the timing.
///
/// The method of `SplitStage` with the race's name describes it.
package enum SplitRace: String, CaseIterable, Sendable {
    case powerLoss = "power-loss"
    case scanByOldMap = "scan-by-old-map"
    case flushByOldMap = "flush-by-old-map"
    case sessionByOldMap = "session-by-old-map"
    case claimByOldMap = "claim-by-old-map"
    case retriedWrite = "retried-write"
    case joinedWrites = "joined-writes"
    case leaderWithOldMap = "leader-with-old-map"

    func run(seed: UInt64, _ options: SimulationOptions) throws -> SimulationTotals {
        let stage = try SplitStage(seed: seed, options)
        switch self {
        case .powerLoss: try stage.powerLoss()
        case .scanByOldMap: try stage.scanByOldMap()
        case .flushByOldMap: try stage.flushByOldMap()
        case .sessionByOldMap: try stage.sessionByOldMap()
        case .claimByOldMap: try stage.claimByOldMap()
        case .retriedWrite: try stage.retriedWrite()
        case .joinedWrites: try stage.joinedWrites()
        case .leaderWithOldMap: try stage.leaderWithOldMap()
        }
        try stage.placed.checkReplicas()
        var totals = SimulationTotals()
        (totals.runs, totals.splits) = (1, stage.placed.state.shardMap?.ranges.splits.count ?? 0)
        return totals
    }
}

/// The promises that splits must keep.
package enum SplitInvariant: String, Sendable {
    case oneTablet = "each slot has one tablet"
    case covered = "each slot is covered"
    case elementKept = "no element is lost"
    case once = "a retried write takes effect once"
    case atomic = "joined writes stay atomic and in order"
    case digestsAgree = "replicas equal while they run"

    func require(_ holds: Bool, _ details: @autoclosure () -> String) throws {
        if !holds { throw SimulationViolation(rawValue, details()) }
    }
}

/// A fixed sequence of faults that strike a sleeping group; the seed only varies the timing.
///
/// The method of `SleepStage` with the race's name describes it.
package enum SleepRace: String, CaseIterable, Sendable {
    case frozenLeader = "frozen-leader"
    case cutLinks = "cut-links"
    case lostReplicas = "lost-replicas"

    func run(seed: UInt64, _ options: SimulationOptions) throws -> SimulationTotals {
        let stage = try SleepStage(seed: seed, options)
        switch self {
        case .frozenLeader: try stage.frozenLeader()
        case .cutLinks: try stage.cutLinks()
        case .lostReplicas: try stage.lostReplicas()
        }
        var totals = SimulationTotals()
        totals.runs = 1
        return totals
    }
}

/// The promises that sleeping groups must keep.
package enum SleepInvariant: String, Sendable {
    case findsLeader = "requests find a leader"
    case servesNothing = "lost replicas serve nothing"

    func require(_ holds: Bool, _ details: @autoclosure () -> String) throws {
        if !holds { throw SimulationViolation(rawValue, details()) }
    }
}

import KVBase
import KVClusterSimulation
import KVTestSupport
import Testing

@Suite("Splits in simulation")
struct SplitSimulationTests {
    private static let bugs: [(PlantedBug, SplitRace, SplitInvariant)] = [
        (.narrowsBeforeManifest, .powerLoss, .oneTablet),
        (.coversByShardNumber, .scanByOldMap, .covered),
        (.coversByShardNumber, .flushByOldMap, .covered),
        (.coversByShardNumber, .sessionByOldMap, .covered),
        (.settlesByShard, .claimByOldMap, .elementKept),
        (.splitLosesSessions, .retriedWrite, .once),
        (.splitsWithinRequest, .joinedWrites, .atomic),
    ]

    @Test(arguments: SplitRace.allCases)
    func `a race breaks no invariant`(race: SplitRace) throws {
        var options = SimulationOptions()
        options.splitRace = race
        #expect(try Seeds.run([1], options).splits > 0)
    }

    @Test(arguments: bugs)
    func `a planted bug breaks its invariant in its race`(bug: PlantedBug, race: SplitRace, invariant: SplitInvariant) {
        var options = SimulationOptions()
        bug.plant(in: &options)
        options.splitRace = race
        let violation = #expect(throws: SimulationViolation.self) { try Simulation.run(seed: 1, options) }
        #expect(violation?.invariant == invariant.rawValue)
    }

    @Test(.thorough, arguments: [SimulationOptions.Faults.moves, .placement])
    func `applications and watchers survive splits under faults`(scenario: SimulationOptions.Faults) throws {
        var options = SimulationOptions()
        options.useApplications()
        (options.splits, options.changes, options.operations) = (true, true, 200)
        options.faults.insert(scenario)
        try Seeds.run(Seeds.new(3), options) { $0.splits >= 6 }
    }
}

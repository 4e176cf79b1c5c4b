import KVBase
import KVClusterSimulation
import KVTestSupport
import Testing

@Suite("etcd keyspaces in simulation")
struct EtcdSimulationTests {
    static let bugs: [(PlantedBug, EtcdInvariant)] = [
        (.revisionPerKey, .nextRevision), (.emptyWriteTakesRevision, .nextRevision),
        (.rangeMissesStagedRows, .linearizable), (.countIgnoresRevision, .pastReads),
        (.progressOvertakesEvents, .progress), (.futureWatchStartsEarly, .exactEvents),
        (.collectsCompactedRevision, .rows), (.watchSkipsCompacted, .exactEvents), (.expiresRenewedLease, .leases),
        (.leaseByLoggedTime, .leases), (.putKeepsOldLease, .rows), (.staleReadMissesOwnWrite, .neverBack),
        (.recoveryKeepsRevision, .nextRevision),
    ]

    @Test(
        arguments: TestSet.thorough.cases(SimulationOptions.Faults.standard, [.moves, .membership], .disk, .placement)
    )
    func `clients hear what the model says`(faults: SimulationOptions.Faults) throws {
        var options = SimulationOptions()
        options.useEtcd()
        options.faults.formUnion(faults)
        (options.operations, options.splits) = (300, faults.contains(.moves))
        try Seeds.run(1..<2, options) { !$0.missingOfEtcd.contains("etcd events checked") }
    }

    @Test(arguments: EtcdScenario.allCases)
    func `a scenario breaks no invariant`(scenario: EtcdScenario) throws {
        var options = SimulationOptions()
        options.etcdScenario = scenario
        _ = try Seeds.run([1], options)
    }

    @Test(.thorough, arguments: bugs)
    func `a planted bug breaks its invariant`(bug: PlantedBug, invariant: EtcdInvariant) {
        var options = SimulationOptions()
        bug.plant(in: &options)
        let violation = #expect(throws: SimulationViolation.self) { try Simulation.run(seed: 1, options) }
        #expect(violation?.invariant == invariant.rawValue)
    }
}

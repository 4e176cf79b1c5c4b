import KVBase
import KVClusterSimulation
import Testing

@Suite("Transactions over several slots and blocking commands in simulation")
struct ApplicationSimulationTests {
    /// The options of `scripts/simulate --usual --applications --operations 300`.
    private static var options: SimulationOptions {
        var options = SimulationOptions()
        options.useApplications()
        options.operations = 300
        return options
    }

    /// Runs seeds until each kind of event has happened; any change of timing alters the runs, so one seed may not be enough.
    @Test(arguments: [SimulationOptions.Faults.standard, [.standard, .moves]])
    func `transactions and blocked clients survive faults and shard moves`(faults: SimulationOptions.Faults) throws {
        var (options, totals) = (Self.options, SimulationTotals())
        options.faults = faults
        for seed in 4...30 as ClosedRange<UInt64>
        where totals.snapshots == 0 || !totals.missingOfApplications(with: faults).isEmpty {
            totals.add(try SimulationTests.run([seed], options))
        }
        #expect(totals.missingOfApplications(with: faults) == [])
        #expect(totals.snapshots > 0)
    }

    @Test func `transactions stay whole and no element is lost while the driver divides the only group`() throws {
        let placed = try PlacedCluster(seed: 1, nodes: 3, spares: 1, usesApplications: true) {
            $0.placement.divide = .auto
        }
        placed.startClients()
        try placed.run(for: .milliseconds(500))
        try placed.add(NodeID(4))
        try placed.wait("a group reaches the new node") {
            placed.state.dataGroups.contains { placed.state.voterNodes(of: $0).contains(NodeID(4)) }
        }
        let missing = try placed.stopClients().missingOfApplications(with: .placement)
        #expect(!missing.contains("transactions over several slots"))
        #expect(!missing.contains("requests refused because their keys were in several groups"))
        try placed.checkReplicas()
    }

    @Test func `each planted bug breaks its invariant in a seed that passes without the bug`() throws {
        try RecordedBug.checkAll(in: "application-bugs.txt", Self.options)
    }
}

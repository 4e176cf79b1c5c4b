import KVBase
import KVClusterSimulation
import KVTestSupport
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

    @Test(.thorough, arguments: [SimulationOptions.Faults.standard, [.standard, .moves]])
    func `transactions and blocked clients survive faults and shard moves`(faults: SimulationOptions.Faults) throws {
        var options = Self.options
        options.faults = faults
        try Seeds.run(4..<5, options) { $0.snapshots > 0 && $0.missingOfApplications(with: faults).isEmpty }
    }

    @Test func `transactions stay whole and no element is lost while the driver divides the only group`() throws {
        let placed = try ScriptedCluster(seed: 1, nodes: 3, spares: 1, usesApplications: true) {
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
        #expect(!missing.contains("programs over several groups"))
        try placed.checkReplicas()
    }

    @Test(.thorough) func `each planted bug breaks its invariant in a seed that passes without the bug`() throws {
        try RecordedBug.checkAll(in: "application-bugs.txt", Self.options)
    }
}

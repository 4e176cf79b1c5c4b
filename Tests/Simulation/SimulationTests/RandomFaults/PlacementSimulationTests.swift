import KVClusterSimulation
import KVTestSupport
import Testing

@Suite("Placed clusters in simulation")
struct PlacementSimulationTests {
    /// The options of `scripts/simulate --placement`.
    private static var options: SimulationOptions {
        var options = SimulationOptions()
        options.faults.insert(.placement)
        options.operations = 1_000
        return options
    }

    @Test(.thorough) func `groups move under faults without a violation`() throws {
        let totals = try Seeds.run(1...12, Self.options)
        #expect(totals.ok >= 12 * 100)
        #expect(totals.snapshots >= 12)
    }

    @Test func `a leader that crashed after a change of members can send the snapshot that its majority needs`() throws
    {
        #expect(try Seeds.run([1_516], Self.options).snapshots > 0)
    }

    @Test func `a node that is being replaced is no spare for a dead host`() throws {
        #expect(try Seeds.run([10_302], Self.options).ok > 0)
    }

    @Test func `a dead host that was added anew joins before the cluster counts as resting`() throws {
        #expect(try Seeds.run([1_391], Self.options).ok > 0)
    }

    @Test func `a seed repeats its run exactly`() throws {
        #expect(try Simulation.run(seed: 3, Self.options).table == Simulation.run(seed: 3, Self.options).table)
    }

    @Test(.thorough) func `each planted bug breaks its invariant in a seed that passes without the bug`() throws {
        try RecordedBug.checkAll(in: "placement-bugs.txt", Self.options)
    }
}

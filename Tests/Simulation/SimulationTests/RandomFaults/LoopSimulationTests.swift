import KVClusterSimulation
import KVTestSupport
import Testing

@Suite("Groups on several loops in simulation")
struct LoopSimulationTests {
    private func options(_ faults: SimulationOptions.Faults) -> SimulationOptions {
        var options = SimulationOptions()
        options.faults.formUnion(faults)
        options.operations = 1_000
        options.usesLoops = true
        return options
    }

    @Test(.thorough) func `histories stay linearizable while shards move between groups`() throws {
        let totals = try Seeds.run(1...6, options(.moves))
        #expect(totals.loopJobs > 0 && totals.inlineReads > 0 && totals.moves > 0)
    }

    @Test(.thorough) func `blocked clients and transactions work in placed groups`() throws {
        var options = options(.placement)
        options.useApplications()
        // Only some seeds give two groups work in the same turn.
        #expect(try Seeds.run(1...8, options).loopJobs > 0)
    }
}

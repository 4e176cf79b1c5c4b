import KVClusterSimulation
import KVTestSupport
import Testing

@Suite("Collections in simulation")
struct CollectionSimulationTests {
    /// The options of `scripts/simulate --usual --collections`.
    private static var options: SimulationOptions {
        var options = SimulationOptions()
        options.collections = true
        options.operations = 1_000
        return options
    }

    @Test(.thorough) func `collections and programs survive the standard faults`() throws {
        let totals = try Seeds.run(1...8, Self.options)
        #expect(totals.missingOfCollections == [])
        #expect(totals.ok >= 8 * 500)
        #expect(totals.sessionRetries > 0)
        #expect(totals.snapshots > 0)
    }

    @Test(.thorough) func `collections follow their shards and reach new members`() throws {
        var options = Self.options
        options.faults.formUnion([.moves, .membership])
        let totals = try Seeds.run(1...4, options)
        #expect(totals.missingOfCollections == [])
        #expect(totals.moves > 0)
        #expect(totals.memberChangesDone > 0)
    }

    @Test(.thorough) func `collections follow their groups between nodes`() throws {
        var options = Self.options
        options.faults.insert(.placement)
        #expect(try Seeds.run(1...2, options).snapshots > 0)
    }

    @Test func `a seed repeats its run exactly`() throws {
        #expect(try Simulation.run(seed: 3, Self.options).table == Simulation.run(seed: 3, Self.options).table)
    }

    @Test(.thorough) func `each planted bug breaks its invariant in a seed that passes without the bug`() throws {
        try RecordedBug.checkAll(in: "collection-bugs.txt", Self.options)
    }
}

import KVClusterSimulation
import KVTestSupport
import Testing

@Suite("Eviction in simulation")
struct EvictionSimulationTests {
    /// The options of `scripts/simulate --usual --eviction --operations 500`.
    private static var options: SimulationOptions {
        var options = SimulationOptions()
        options.useEviction()
        return options
    }

    @Test(.thorough, arguments: [SimulationOptions.Faults.standard, [.standard, .moves], [.standard, .placement]])
    func `caches keep their limits, and protected keys stay`(faults: SimulationOptions.Faults) throws {
        var options = Self.options
        options.faults = faults
        try Seeds.run(3..<5, options) { !$0.missingOfEviction.contains("evictions logged during the faults") }
    }

    @Test(.thorough) func `evictions wait for the locks of transactions, and their pages are collected`() throws {
        var options = Self.options
        options.useTransactions()
        options.operations = 100
        try Seeds.run(1..<2, options) { !$0.missingOfEviction.contains("lists found evicted") }
    }

    @Test(.thorough) func `each planted bug breaks its invariant in a seed that passes without the bug`() throws {
        try RecordedBug.checkAll(in: "eviction-bugs.txt", Self.options)
    }
}

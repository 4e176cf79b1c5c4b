import KVClusterSimulation
import Testing

@Suite("The change stream in simulation")
struct ChangeSimulationTests {
    /// The options of `scripts/simulate --usual --changes --operations 500`.
    private static var options: SimulationOptions {
        var options = SimulationOptions()
        options.changes = true
        return options
    }

    @Test(arguments: [SimulationOptions.Faults.standard, [.standard, .moves], [.standard, .placement]])
    func `consumers hear every write and end with the tablets' content`(faults: SimulationOptions.Faults) throws {
        var (options, totals) = (Self.options, SimulationTotals())
        options.faults = faults
        for seed in 1...20 as ClosedRange<UInt64>
        where totals.runs == 0 || totals.missingOfChanges.contains("acknowledged writes that a consumer had to hear") {
            totals.add(try SimulationTests.run([seed], options))
        }
        #expect(!totals.missingOfChanges.contains("acknowledged writes that a consumer had to hear"))
    }

    @Test func `the planted bug breaks its invariant in a seed that passes without the bug`() throws {
        try RecordedBug.checkAll(in: "change-bugs.txt", Self.options)
    }
}

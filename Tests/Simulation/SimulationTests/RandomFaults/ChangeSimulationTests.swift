import KVClusterSimulation
import KVTestSupport
import Testing

@Suite("The change stream in simulation")
struct ChangeSimulationTests {
    /// The options of `scripts/simulate --usual --changes --operations 500`.
    private static var options: SimulationOptions {
        var options = SimulationOptions()
        options.changes = true
        return options
    }

    @Test(.thorough, arguments: [SimulationOptions.Faults.standard, [.standard, .moves], [.standard, .placement]])
    func `consumers hear every write and end with the tablets' content`(faults: SimulationOptions.Faults) throws {
        var options = Self.options
        options.faults = faults
        try Seeds.run(1..<2, options) {
            !$0.missingOfChanges.contains("acknowledged writes that a consumer had to hear")
        }
    }

    @Test(.thorough) func `the planted bug breaks its invariant in a seed that passes without the bug`() throws {
        try RecordedBug.checkAll(in: "change-bugs.txt", Self.options)
    }
}

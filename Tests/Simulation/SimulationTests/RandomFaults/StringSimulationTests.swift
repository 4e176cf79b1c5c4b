import KVClusterSimulation
import KVTestSupport
import Testing

@Suite("Long strings in simulation")
struct StringSimulationTests {
    /// The options of `scripts/simulate --strings`.
    private static var options: SimulationOptions {
        var options = SimulationOptions()
        options.useStrings()
        return options
    }

    @Test func `a sequential model explains what clients of long strings are told, and no garbage stays`() throws {
        let totals = try Seeds.run(1..<4, Self.options) {
            !$0.missingOfStrings.contains { $0.contains("an upload") || $0.contains("several parts") }
        }
        #expect(totals.ok >= 200)
        #expect(totals.undecided < totals.runs)
    }

    @Test(.thorough) func `long strings survive the faults of today's seeds`() throws {
        let totals = try Seeds.run(Seeds.new(20), Self.options) { $0.missingOfStrings.isEmpty }
        #expect(totals.undecided <= totals.runs / 5)
    }

    @Test(.thorough) func `a seed determines the whole run`() throws {
        #expect(try Seeds.run([2], Self.options).table == Seeds.run([2], Self.options).table)
    }

    @Test(.thorough) func `each planted bug breaks its invariant in a seed that passes without the bug`() throws {
        try RecordedBug.checkAll(in: "string-bugs.txt", Self.options)
    }
}

import KVClusterSimulation
import KVTestSupport
import Testing

@Suite("Redis sessions in simulation")
struct SessionSimulationTests {
    /// The options of `scripts/simulate --sessions`.
    private static var options: SimulationOptions {
        var options = SimulationOptions()
        options.useSessions()
        return options
    }

    @Test func `a sequential model explains what pipelining clients are told, also by direct reads`() throws {
        let totals = try Seeds.run(1..<5, Self.options) {
            !$0.missingOfSessions.contains { $0.hasPrefix("direct reads") }
        }
        #expect(totals.ok >= 400)
        #expect(totals.undecided < totals.runs)
    }

    @Test func `a script that runs again does not wait for the memory of its discarded answer`() throws {
        #expect(try Seeds.run([2077], Self.options).ok > 0)
    }

    @Test func `a seed determines the whole run`() throws {
        #expect(try Seeds.run([4], Self.options).table == Seeds.run([4], Self.options).table)
    }

    @Test(.thorough) func `each planted bug breaks its invariant in a seed that passes without the bug`() throws {
        try RecordedBug.checkAll(in: "session-bugs.txt", Self.options)
    }
}

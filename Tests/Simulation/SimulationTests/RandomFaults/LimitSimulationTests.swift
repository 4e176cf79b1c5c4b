import KVClusterSimulation
import KVRequests
import KVTestSupport
import Testing

@Suite("Limits in simulation")
struct LimitSimulationTests {
    /// The options of `scripts/simulate --limits`.
    private static var options: SimulationOptions {
        var options = SimulationOptions()
        options.useLimits()
        return options
    }

    @Test func `shrunk limits cost no data, and each refusal has a cause`() throws {
        let totals = try Seeds.run(1..<5, Self.options) {
            $0.refused > 0 && $0.missingOfLimits.count <= Limit.allCases.count - 8
        }
        #expect(totals.undecided < totals.runs)
    }

    @Test(.thorough) func `the messages of transactions that only read keep their order`() throws {
        #expect(try Seeds.run([40_763], Self.options).ok > 0)
    }

    @Test(.thorough) func `a node that restarts within two milliseconds is connected again`() throws {
        #expect(try Seeds.run([520_358], Self.options).ok > 0)
    }

    @Test(.thorough) func `a slow reader stays connected behind a refused write`() throws {
        #expect(try Seeds.run([7_502_091], Self.options).ok > 0)
    }

    @Test(.thorough) func `a wait that ends at once at its limit stops the later writes to its keys`() throws {
        #expect(try Seeds.run([7_700_654], Self.options).ok > 0)
    }

    @Test(.thorough) func `a forwarded write with a long reply stops no later write`() throws {
        #expect(try Seeds.run([7_910_047], Self.options).ok > 0)
    }

    @Test func `a batch that has met no limit names them all`() {
        #expect(Set(SimulationTotals().missingOfLimits).isSuperset(of: Limit.allCases.map { "limit \($0)" }))
    }

    @Test func `a shrunk limit holds only inside its scope`() {
        LimitScope([.keyBytes: 10]).enter {
            #expect(RequestLimits().keyBytesMax == 10)
            #expect(Limit.keyBytes.admits(10) && !Limit.keyBytes.admits(11))
            #expect(Limit.watchedKeys.value == 65_536)
        }
        #expect(RequestLimits().keyBytesMax == 4_096)
    }

    @Test(.thorough) func `a seed determines the whole run, whatever ran before it`() throws {
        let first = try Seeds.run([2], Self.options).table
        _ = try Seeds.run([3], Self.options)
        #expect(try Seeds.run([2], Self.options).table == first)
    }
}

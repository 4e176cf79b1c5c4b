import KVNode
import KVTestSupport
import Testing

@testable import KVClusterSimulation

struct IdleClusterTests {
    /// Ten ticks, or two heartbeat intervals, are the shortest election timeout that can be configured.
    @Test(.thorough, arguments: [10, 11, 25])
    func `nodes at rest sleep for several ticks, and nobody campaigns`(electionTicks: Int) throws {
        for seed in Seeds.new(8) {
            let plain = try ScriptedCluster.plain(seed: seed) { $0.electionTicks = electionTicks }
            try plain.requireReady()
            let (electionsBefore, wakesBefore) = (elections(in: plain), wakes(in: plain))
            try plain.run(for: .seconds(10))
            #expect(elections(in: plain) == electionsBefore, "seed \(seed)")
            // Three nodes that woke for every tick would wake 3,000 times.
            #expect(wakes(in: plain) - wakesBefore < 2_000, "seed \(seed)")
        }
    }

    private func elections(in plain: ScriptedCluster) -> UInt64 {
        plain.runningNodes.flatMap { $0.measurements.groups.map(\.elections) }.reduce(0, +)
    }

    private func wakes(in plain: ScriptedCluster) -> UInt64 { plain.runningNodes.map(\.tickWakes).reduce(0, +) }
}

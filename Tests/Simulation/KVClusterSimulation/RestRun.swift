import KVBase
import KVSimulation

/// Checks that an idle cluster's nodes sleep without causing elections.
package enum RestRun {
    package struct Outcome: Sendable {
        /// The total number of elections that started while the cluster was idle.
        package var elections: UInt64 = 0
        /// The total number of timer wake-ups on all nodes while the cluster was idle.
        package var ticks: UInt64 = 0
        /// The number of wake-ups that would have occurred if the nodes had woken for every tick.
        package var ticksWithoutRest: UInt64 = 0
    }

    /// Idles for ten seconds after the first election, with the given election timeout.
    package static func run(seed: UInt64, electionTicks: Int) throws -> Outcome {
        let calm = CalmCluster(seed: seed) { $0.electionTicks = electionTicks }
        defer { calm.end() }
        let (world, cluster) = (calm.world, calm.cluster)
        try calm.requireReady()
        let before = elections(cluster)
        let ticksBefore = ticks(cluster)
        let seconds: UInt64 = 10
        world.run(for: .seconds(seconds))
        return Outcome(
            elections: elections(cluster) - before,
            ticks: ticks(cluster) - ticksBefore,
            ticksWithoutRest: seconds * 100 * UInt64(cluster.hosts.count)
        )
    }

    private static func elections(_ cluster: SimulatedCluster) -> UInt64 {
        cluster.live.compactMap(\.node).flatMap { $0.measurements.groups.map(\.elections) }.reduce(0, +)
    }

    private static func ticks(_ cluster: SimulatedCluster) -> UInt64 {
        cluster.live.compactMap { $0.node?.tickWakes }.reduce(0, +)
    }
}

import KVBase
import KVNode
import KVSimulation

/// A bit of a follower's table turns over that nobody reads.
package enum DecayRun {
    /// What became of it.
    package struct Outcome: Sendable {
        /// How often the follower's state was fetched anew.
        package var rebuilds = 0
        /// What its alarms say in the end.
        package var alarms: [String] = []
    }

    /// Runs it until the tables were looked at once.
    /// - Throws: `SimulationViolation` where the cluster does not come up, or writes no table.
    package static func run(seed: UInt64) throws -> Outcome {
        let calm = CalmCluster(seed: seed)
        defer { calm.end() }
        let world = calm.world
        let (host, node) = try calm.follower()
        let clients = calm.clients(1)
        world.run(for: .seconds(20))
        clients[0].isStopped = true
        host.disk.flipBit(8 * 20, of: try host.tables()[0])
        world.run(for: .seconds(340))
        return Outcome(rebuilds: node.rebuilds, alarms: node.standingAlarms.map(\.text))
    }
}

import KVBase
import KVNode
import KVSimulation

/// A simulation that flips a bit in one of a follower's SSTables, where no client read would detect the damage.
package enum DecayRun {
    package struct Outcome: Sendable {
        /// How often the follower was rebuilt from a peer.
        package var rebuilds = 0
        /// The follower's alarms at the end.
        package var alarms: [String] = []
    }

    /// Runs until the background check has verified every table once.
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

import KVBase
import KVNode
import KVSimulation

/// Tests the replacement of a founding member that has lost its data.
///
/// The node is wiped and restarted with its old settings. It is then replaced under its own id while running, and
/// finally restarted to join the cluster.
package enum WipedFounderRun {
    package struct Outcome: Sendable {
        /// Whether the wiped founder voted or acknowledged entries under its old replica id, even though it had lost
        /// that replica's log.
        package var tookPartBlank = false
        /// Whether the founding node participated in the cluster after rejoining.
        package var tookPartJoined = false
    }

    /// - Throws: `SimulationViolation` if the cluster does not come up.
    package static func run(seed: UInt64) throws -> Outcome {
        let calm = CalmCluster(seed: seed)
        defer { calm.end() }
        let (world, cluster) = (calm.world, calm.cluster)
        let (leader, node) = try calm.leader(of: .controller)
        guard let victim = cluster.hosts.first(where: { $0 !== leader }) else {
            throw SimulationViolation("coverage", "there is no other node")
        }
        cluster.wipe(victim)
        cluster.start(victim)
        world.run(for: .seconds(3))
        leader.home?.execute {
            node.change(.replace(victim.id, by: victim.id, peerAddress: SimulatedCluster.address(victim.id))) { _ in }
        }
        world.run(for: .seconds(10))
        var outcome = Outcome()
        outcome.tookPartBlank = victim.node?.hello.isBlank == false
        cluster.wipe(victim)
        victim.isFounder = false
        cluster.start(victim)
        world.run(for: .seconds(20))
        outcome.tookPartJoined = victim.node?.isReady == true
        return outcome
    }
}

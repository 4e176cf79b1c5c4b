import KVBase
import KVNode
import KVRequests
import KVSimulation

/// A node alone, whose tables lost a bit each, is joined by another: the newcomer needs a snapshot, and nobody else could lead.
package enum DamagedFounderRun {
    /// What the founder did.
    package struct Outcome: Sendable {
        /// How many requests it served before the newcomer was added, and after.
        package var served: [Int] = []
        /// Why a group of it is rebuilt.
        package var quarantines: [String] = []
        /// What its alarms said once the newcomer was there.
        package var alarms: Set<String> = []
    }

    /// Runs it.
    /// - Throws: `SimulationViolation` where the founder does not come up, or writes no table.
    package static func run(seed: UInt64) throws -> Outcome {
        // The hosts that may join are there; nobody drives them here.
        let calm = CalmCluster(seed: seed) {
            $0.nodes = 1
            $0.faults = [.membership]
        }
        defer { calm.end() }
        let (world, cluster) = (calm.world, calm.cluster)
        let (founder, node) = try calm.leader(of: .controller)
        let client = calm.clients(1)[0]
        world.run(for: .seconds(20))
        var outcome = Outcome()
        outcome.served.append(client.ok)
        // In the header, which no read of a key looks at; in all of them, as compactions take some away at any moment.
        for table in try founder.tables() { founder.disk.flipBit(8 * 20, of: table) }
        let newcomer = cluster.hosts[1]
        founder.home?.execute {
            node.change(
                .add(newcomer.id, peerAddress: SimulatedCluster.address(newcomer.id), staysLearner: true)
            ) { _ in }
        }
        newcomer.isWanted = true
        cluster.start(newcomer)
        // Compactions take the tables away, and the alarm with them.
        for _ in 0..<20 {
            world.run(for: .seconds(1))
            outcome.alarms.formUnion(node.standingAlarms.map(\.text))
        }
        outcome.served.append(client.ok - outcome.served[0])
        outcome.quarantines = node.quarantines.map(\.reason)
        return outcome
    }
}

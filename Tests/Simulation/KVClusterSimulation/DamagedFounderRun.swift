import KVBase
import KVNode
import KVRequests
import KVSimulation

/// A scenario in which a second node joins a one-node cluster that has a flipped bit in every table.
///
/// The new node needs a snapshot, and only the damaged node can lead.
package enum DamagedFounderRun {
    package struct Outcome: Sendable {
        /// The numbers of requests that the founder served before and after the newcomer was added.
        package var served: [Int] = []
        /// The reasons for which the founder quarantined a group.
        package var quarantines: [String] = []
        /// The founder's alarms after the newcomer joined.
        package var alarms: Set<String> = []
    }

    /// Runs the scenario with the given seed.
    ///
    /// - Throws: `SimulationViolation` if the founder does not come up, or writes no table.
    package static func run(seed: UInt64) throws -> Outcome {
        // The spare hosts exist, but no `MemberDriver` adds them.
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
        // Damage the table header, which key lookups do not read. Do this in every table, because compactions may
        // delete some of the tables.
        for table in try founder.tables() { founder.disk.flipBit(8 * 20, of: table) }
        let newcomer = cluster.hosts[1]
        founder.home?.execute {
            node.change(
                .add(newcomer.id, peerAddress: SimulatedCluster.address(newcomer.id), staysLearner: true)
            ) { _ in }
        }
        newcomer.isWanted = true
        cluster.start(newcomer)
        // Collect the alarms every second, because a compaction may remove the damaged tables and clear the alarm.
        for _ in 0..<20 {
            world.run(for: .seconds(1))
            outcome.alarms.formUnion(node.standingAlarms.map(\.text))
        }
        outcome.served.append(client.ok - outcome.served[0])
        outcome.quarantines = node.quarantines.map(\.reason)
        return outcome
    }
}

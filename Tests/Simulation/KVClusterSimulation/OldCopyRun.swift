package import KVBase
import KVNode
import KVSimulation

/// A follower's disk is put back to what it was some time ago, as by a backup of the whole machine.
package enum OldCopyRun {
    /// What became of it.
    package struct Outcome: Sendable {
        /// Which groups stand still there, and why: after the first start on the old files, and after another.
        package var stops: [[GroupID: String]] = []
        /// How many requests the others served meanwhile.
        package var served = 0
    }

    /// Runs it.
    /// - Throws: `SimulationViolation` where the cluster does not come up.
    package static func run(seed: UInt64) throws -> Outcome {
        let calm = CalmCluster(seed: seed)
        defer { calm.end() }
        let (world, cluster) = (calm.world, calm.cluster)
        let host = try calm.follower().host
        let client = calm.clients(1)[0]
        world.run(for: .seconds(2))
        let old = host.disk.copy()
        world.run(for: .seconds(10))
        cluster.crash(host, .keepAll)
        host.disk = old
        let before = client.ok
        var outcome = Outcome()
        for _ in 0..<2 {
            cluster.start(host)
            world.run(for: .seconds(8))
            let stops = host.node?.stops.map { ($0.group, $0.reason) } ?? []
            outcome.stops.append(Dictionary(stops) { first, _ in first })
            cluster.crash(host, .keepAll)
        }
        outcome.served = client.ok - before
        return outcome
    }
}

package import KVBase
import KVNode
import KVSimulation

/// Restores a follower's disk to an earlier state, as a machine backup would.
package enum OldCopyRun {
    package struct Outcome: Sendable {
        /// The groups that stopped on the follower and why, recorded after each of the follower's two starts from
        /// outdated files.
        package var stops: [[GroupID: String]] = []
        /// The number of requests that the other nodes served in the meantime.
        package var served = 0
    }

    /// - Throws: `SimulationViolation` if the cluster does not come up.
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

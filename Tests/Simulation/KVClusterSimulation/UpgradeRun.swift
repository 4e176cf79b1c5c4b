import KVBase
import KVSimulation

/// Upgrades the nodes one by one, and then downgrades one of them.
package enum UpgradeRun {
    package struct Outcome: Sendable {
        /// The cluster's feature level before the upgrades, with all but one node upgraded, and with all upgraded.
        package var levels: [UInt32] = []
        /// The number of data groups after the test has added a group.
        package var groups = 0
        /// The downgraded node's startup error.
        package var refusal: String?
    }

    /// - Throws: `SimulationViolation` if the cluster does not come up again.
    package static func run(seed: UInt64) throws -> Outcome {
        let world = SimulatedWorld(seed: seed)
        var options = SimulationOptions()
        options.faults = []
        let cluster = SimulatedCluster(world, options: options) { _, _, _ in }
        for host in cluster.hosts {
            cluster.setFeatureLevel(1, of: host)
            cluster.start(host)
        }
        var outcome = Outcome()
        try settle(world, cluster)
        outcome.levels.append(level(cluster))
        for (index, host) in cluster.hosts.enumerated() {
            restart(host, at: 2, cluster)
            try settle(world, cluster)
            if index >= cluster.hosts.count - 2 { outcome.levels.append(level(cluster)) }
        }
        // Use a feature of the new feature level, so that the downgraded node encounters that feature in its data.
        for host in cluster.live { host.node?.addGroup(nil) { _ in } }
        try settle(world, cluster)
        let counted = Counted()
        cluster.live.first?.node?.shards { result in
            if case .success(let found) = result { counted.groups = found.groups.count }
        }
        world.run(for: .seconds(1))
        outcome.groups = counted.groups
        if let host = cluster.hosts.last {
            restart(host, at: 1, cluster)
            outcome.refusal = host.refusal
        }
        return outcome
    }

    /// SENDABLE: the simulator runs in one thread.
    private final class Counted: @unchecked Sendable {
        var groups = 0
    }

    private static func restart(_ host: SimulatedCluster.Host, at level: UInt32, _ cluster: SimulatedCluster) {
        cluster.crash(host, .keepAll)
        cluster.setFeatureLevel(level, of: host)
        cluster.start(host)
    }

    private static func level(_ cluster: SimulatedCluster) -> UInt32 {
        cluster.live.compactMap { $0.node?.clusterFeatureLevel }.max() ?? 0
    }

    private static func settle(_ world: SimulatedWorld, _ cluster: SimulatedCluster) throws {
        // Allow time for an election, and for the leader to learn its peers' feature levels.
        world.run(for: .seconds(5))
        guard cluster.hosts.allSatisfy({ $0.node?.isReady == true }) else {
            let states = cluster.hosts.map { $0.refusal ?? $0.node?.summary ?? "down" }
            throw SimulationViolation("liveness", "a node does not come back: \(states)")
        }
    }
}

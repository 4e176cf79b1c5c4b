import KVBase
import KVLinearizability
import KVNode
import KVSimulation

/// All nodes of a cluster lose their power while they write, and one of them never comes back: the others have what was acknowledged, and go
/// on (docs/design/core.md, "Torn tails").
package enum PowerLossRun {
    /// What the others came back with.
    package struct Outcome: Sendable {
        /// How many of their logs had a torn end, which was cut.
        package var tornTails = 0
        /// How many requests they served afterwards.
        package var served = 0
    }

    /// Runs it; the nodes make `dataDirectory` with its parents.
    /// - Throws: `SimulationViolation` where what was acknowledged is missing, or the others do not go on.
    package static func run(seed: UInt64, dataDirectory: String = "data") throws -> Outcome {
        let calm = CalmCluster(seed: seed) { $0.dataDirectory = dataDirectory }
        defer { calm.end() }
        let (world, cluster) = (calm.world, calm.cluster)
        let randomness = world.randomness.split()
        let clients = calm.clients(cluster.options.clients)
        world.run(for: .milliseconds(300 + randomness.below(700)))
        for host in cluster.hosts { cluster.losePower(host, inOperation: 1 + randomness.below(4)) {} }
        world.run(for: .milliseconds(500))
        for host in cluster.live { cluster.crash(host, .random) }
        let lost = cluster.hosts[randomness.below(cluster.hosts.count)]
        lost.isWanted = false
        for host in cluster.hosts { cluster.start(host) }
        var outcome = Outcome(tornTails: cluster.tornTails)
        let before = clients.reduce(0) { $0 + $1.ok }
        // Clients wait for six seconds for what they asked before.
        world.run(for: .seconds(12))
        outcome.served = clients.reduce(0) { $0 + $1.ok } - before
        guard outcome.served > 0 else {
            let states = cluster.hosts.map { "node \($0.id): \($0.refusal ?? $0.node?.summary ?? "down")" }
            throw SimulationViolation("liveness", "two of three do not go on\n" + states.joined(separator: "\n"))
        }
        for client in clients { client.isStopped = true }
        world.run(for: .seconds(2))
        if case .violation(let report) = LinearizabilityChecker(KeyValueModel()).check(calm.recorder.operations) {
            throw SimulationViolation("linearizability", report.description)
        }
        return outcome
    }
}

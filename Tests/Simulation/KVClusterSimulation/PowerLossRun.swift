import KVBase
import KVLinearizability
import KVNode
import KVSimulation

/// All nodes lose power while writing, and one never returns.
///
/// The others must keep all acknowledged writes and resume (docs/design/core.md, "Torn tails").
package enum PowerLossRun {
    package struct Outcome: Sendable {
        /// The number of logs whose torn tail was truncated.
        package var tornTails = 0
        /// The number of requests served after the restart.
        package var served = 0
    }

    /// Runs the scenario, leaving it to the nodes to create `dataDirectory` and its parents.
    ///
    /// - Throws: `SimulationViolation` if an acknowledged write is lost, or the survivors do not resume.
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
        // Clients first wait up to six seconds for their earlier requests.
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

import KVBase
import KVNode
import KVReplication
import KVSimulation

/// Changes the configuration of nodes that already have data.
package enum ChangedListRun {
    package struct Outcome: Sendable {
        /// The error, if a node refused to restart with a different member list.
        package var refusal: String?
        /// Whether all nodes were ready after the restarts.
        package var isReady = false
        /// The error, if a node refused to start with a different cluster name.
        package var refusalOfName: String?
    }

    /// Restarts the nodes one by one, with a member list that has an extra node and different addresses.
    package static func run(seed: UInt64) throws -> Outcome {
        let calm = CalmCluster(seed: seed)
        defer { calm.end() }
        try calm.requireReady()
        let cluster = calm.cluster
        var outcome = Outcome()
        for host in cluster.hosts {
            cluster.configure(host) {
                $0.members = (1...4).map { .init(id: NodeID($0), peerAddress: "elsewhere\($0):7400") }
            }
            cluster.restart(host)
            outcome.refusal = outcome.refusal ?? host.refusal
            calm.world.run(for: .seconds(5))
        }
        outcome.isReady = cluster.hosts.allSatisfy { $0.node?.isReady == true }
        let host = cluster.hosts[0]
        cluster.configure(host) { $0.clusterName = "another" }
        cluster.restart(host)
        outcome.refusalOfName = host.refusal
        return outcome
    }
}

/// A host starts with another node's id by mistake, and the id is corrected before the cluster forms.
package enum WrongIdentityRun {
    package struct Outcome: Sendable {
        /// The error, if the node refused to start with the correct id.
        package var refusal: String?
        /// Whether the cluster formed.
        package var isReady = false
        /// The error that the node reports when it already has data and is again started with the wrong id.
        package var refusalWithData: String?
    }

    /// - Throws: `SimulationViolation` if the wrong id is refused.
    package static func run(seed: UInt64) throws -> Outcome {
        let calm = CalmCluster(seed: seed, isStarted: false)
        defer { calm.end() }
        let (world, cluster) = (calm.world, calm.cluster)
        let (first, wrong) = (cluster.hosts[0], cluster.hosts[2])
        cluster.configure(wrong) { $0.node = NodeID(2) }
        // Node 1 connects to the misconfigured host while that host still uses the wrong id (2).
        cluster.start(first)
        cluster.start(wrong)
        guard let hello = wrong.node?.hello, hello.node == NodeID(2) else {
            throw SimulationViolation("coverage", wrong.refusal ?? "it did not start")
        }
        cluster.crash(wrong, .keepAll)
        first.home?.execute { first.node?.admit(hello) { _ in } }
        world.run(for: .seconds(1))
        cluster.configure(wrong) { $0.node = NodeID(3) }
        var outcome = Outcome()
        for host in cluster.hosts { cluster.start(host) }
        outcome.refusal = wrong.refusal
        world.run(for: .seconds(10))
        outcome.isReady = cluster.hosts.allSatisfy { $0.node?.isReady == true }
        cluster.configure(wrong) { $0.node = NodeID(2) }
        cluster.restart(wrong)
        outcome.refusalWithData = wrong.refusal
        return outcome
    }
}

/// A clone of a node's machine runs alongside the original.
package enum ClonedNodeRun {
    package struct Outcome: Sendable {
        /// A member's replies to the clone, without consecutive duplicates.
        package var answers: [String] = []
        /// The member's alarms after the clone has tried to connect.
        package var alarms: [String] = []
        /// Whether the original node stayed connected and ready throughout the run.
        package var isOriginalWell = true
        /// The alarms that a node raises after learning that it runs on a copy of another node's data directory.
        package var copyAlarms: [String] = []
        package var copyTakesPart = true
    }

    // SENDABLE: the simulator runs in one thread.
    private final class Answers: @unchecked Sendable {
        var texts: [String] = []
    }

    /// - Throws: `SimulationViolation` if the cluster does not come up.
    package static func run(seed: UInt64) throws -> Outcome {
        let calm = CalmCluster(seed: seed)
        defer { calm.end() }
        try calm.requireReady()
        let (leader, member) = try calm.leader(of: .controller)
        let (host, original) = try calm.follower()
        var hello = original.hello
        hello.process = 77
        hello.addresses["peer"] = "copy:7400"
        let answers = Answers()
        var outcome = Outcome()
        for _ in 0..<16 {
            leader.home?.execute { [hello] in
                member.admit(hello) { verdict in
                    if answers.texts.last != "\(verdict)" { answers.texts.append("\(verdict)") }
                }
            }
            calm.world.run(for: .milliseconds(500))
            outcome.isOriginalWell = outcome.isOriginalWell && original.isReady
        }
        outcome.answers = answers.texts
        outcome.alarms = member.standingAlarms.map(\.text)
        host.home?.execute { original.peerSaysDuplicate(leader.id, reason: "a copy") }
        calm.world.run(for: .seconds(1))
        outcome.copyAlarms = original.standingAlarms.map(\.alarm.rawValue)
        outcome.copyTakesPart = original.isReady || original.stops.isEmpty
        return outcome
    }
}

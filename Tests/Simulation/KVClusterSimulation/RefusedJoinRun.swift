import KVBase
import KVNode
import KVSimulation
import KVTransport

/// Incompatible nodes try to join the cluster and to connect as peers.
package enum RefusedJoinRun {
    /// The refusals, keyed by the way in which the node differs.
    package struct Outcome: Sendable {
        /// The replies to nodes that ask to join.
        package var joining: [String: String] = [:]
        /// The replies to nodes that claim to be members.
        package var peers: [String: String] = [:]
        /// The reply to `member replace` for a healthy member, after another host has connected under its id.
        package var replacing = ""
    }

    /// - Throws: `SimulationViolation` if the cluster does not come up.
    package static func run(seed: UInt64) throws -> Outcome {
        let calm = CalmCluster(seed: seed)
        defer { calm.end() }
        let (_, leader) = try calm.leader(of: .controller)
        let (_, peer) = try calm.follower()
        // SENDABLE: the simulator runs in one thread.
        final class Box: @unchecked Sendable { var outcome = Outcome() }
        let box = Box()
        let changes: [(String, (inout PeerHello) -> Void)] = [
            ("protocol", { $0.protocolRange = 9...10 }), ("level", { $0.featureLevel = 0 }),
            // Change the incarnation too; otherwise the node would look like a member that was recovered.
            ("cluster", { ($0.cluster, $0.incarnation) = (ClusterID(high: 1, low: 1), Incarnation(78)) }),
            ("non-member", { $0.node = NodeID(9) }),
            ("lost data", { $0.incarnation = Incarnation(77) }),
        ]
        for (name, change) in changes {
            var hello = peer.hello
            change(&hello)
            leader.join(hello) { box.outcome.joining[name] = "\($0.state): \($0.text)" }
            leader.admit(hello) { box.outcome.peers[name] = "\($0)" }
        }
        calm.world.run(for: .seconds(1))
        let (node, address) = (peer.hello.node, "127.0.0.1:\(7000 + peer.hello.node.rawValue)")
        leader.change(.replace(node, by: node, peerAddress: address, isKnownLost: false)) {
            box.outcome.replacing = "\($0)"
        }
        calm.world.run(for: .seconds(1))
        return box.outcome
    }
}

import KVBase
import KVController
import KVNode
import KVService
import KVSimulation

/// Gives the place of a healthy standby node to a new host, perhaps while another standby node is down.
struct StandbyExchange {
    private let placed: ScriptedCluster
    private let old: NodeID
    /// The node that stays down until the main site is lost.
    private let absent: NodeID?

    /// Runs until the old node has left, or for a few seconds.
    init(_ placed: ScriptedCluster, successor: NodeID) throws {
        let (randomness, nodes) = (placed.world.randomness.split(), placed.state.standbyNodes)
        let old = nodes[randomness.below(nodes.count)]
        absent = randomness.chance(0.7) ? randomness.pick(nodes.filter { $0 != old }) : nil
        (self.placed, self.old) = (placed, old)
        if let absent { placed.kill([absent]) }
        let (address, isReplacement) = (ScriptedCluster.address(successor), randomness.chance(0.6))
        try order(
            isReplacement
                ? .replace(old, by: successor, peerAddress: address)
                : .add(successor, peerAddress: address, staysLearner: false)
        ) { $0.nodes[successor] != nil }
        placed.start(successor)
        if !isReplacement {
            try placed.wait("node \(successor) joins") { placed.state.nodes[successor]?.incarnation != nil }
            try order(.remove(old)) { $0.nodes[old]?.isLeaving != false }
        }
        try placed.run(for: .milliseconds(randomness.below(8_000)), inStepsOf: .milliseconds(50)) { hasLeft }
    }

    private var hasLeft: Bool { placed.state.nodes[old] == nil }

    var counts: [SiteCount: Int] { [.standbyNodeLeft: hasLeft ? 1 : 0, .joinMissed: absent == nil ? 0 : 1] }

    /// Stops the old node if it has left, and starts the absent one; call it once the main site is lost.
    func end() {
        if hasLeft { placed.kill([old]) }
        if let absent, placed.cluster.host(absent).disk.exists(placed.cluster.options.dataDirectory) {
            placed.start(absent)
        }
    }

    private func order(_ change: MemberChange, until isDone: @escaping (ControllerState) -> Bool) throws {
        try placed.cluster.insist("\(change)", placed.wait) {
            isDone(placed.state)
        } order: {
            placed.cluster.leader(of: .controller)?.node?.change(change) { _ in }
        }
    }
}

import KVBase
import KVNode
import KVNodeCore
import KVRaft
import KVSimulation
import KVTransport

/// Checks that a node answers no leader of the old cluster from its fence until the operator cancels the recovery.
final class FenceWatch {
    /// How long a response that was prepared before the fence may take to leave the node.
    private static let graceNanoseconds: UInt64 = 500_000_000

    /// When each node was first seen with a fence, and in which of its processes.
    private var fenced: [NodeID: (at: UInt64, life: Int)] = [:]
    private(set) var violation: SimulationViolation?
    /// Called once, when the first node has stored a fence.
    var onFirstFence: (() -> Void)?
    var isEnabled = true
    private unowned let cluster: SimulatedCluster
    private let old: ClusterID?

    init(_ cluster: SimulatedCluster, old: ClusterID?) { (self.cluster, self.old) = (cluster, old) }

    func begin() {
        cluster.network.onSend = { [self] node, group, message in sent(message, of: group, by: node) }
        look()
    }

    private func look() {
        guard isEnabled else { return }
        for host in cluster.live {
            let first = fenced[host.id] ?? (cluster.world.now, host.life)
            fenced[host.id] = hasFence(host) ? first : nil
        }
        if !fenced.isEmpty { onFirstFence.take()?() }
        cluster.world.after(2_000_000) { [self] in look() }
    }

    func hasFence(_ host: SimulatedCluster.Host) -> Bool {
        cluster.settings[host.id].map { host.disk.exists($0.recoveryPath) } == true
    }

    private func sent(_ message: Message, of group: GroupID, by id: NodeID) {
        let host = cluster.host(id)
        guard isEnabled, violation == nil, let fence = fenced[id], host.node?.hello.cluster == old, hasFence(host),
            host.life > fence.life || cluster.world.now > fence.at + Self.graceNanoseconds
        else { return }
        violation = SiteInvariant.fence.violation("node \(id) sends \(message.payload.kind) in group \(group)")
    }
}

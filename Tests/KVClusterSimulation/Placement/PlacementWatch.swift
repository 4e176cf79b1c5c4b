import KVBase
import KVController
import KVNode
import KVReplication
import KVSimulation

/// Follows a placed cluster from outside, and passes its events to the invariants.
final class PlacementWatch {
    let cluster: SimulatedCluster
    var invariants = Invariants()
    var isEnabled = true
    /// The newest state of group 0 that any node has applied.
    private(set) var state = ControllerState()
    private var stateIndex: LogIndex = 0
    /// When `state` last changed.
    private(set) var changedAt: UInt64 = 0
    private var inspectedAt: UInt64 = 0

    init(_ world: SimulatedWorld, _ options: SimulationOptions) {
        cluster = SimulatedCluster(world, options: options) { _, _, _ in }
        cluster.onApply = { [unowned self] in applied($0, $1, $2) }
        cluster.network.onSend = { [unowned self] in invariants.told($0, $1, $2) }
        cluster.onWipe = { [unowned self] in invariants.lostDisk($0.id) }
        cluster.onOpen = { [unowned self] host, node in
            for replica in node.hostedReplicas { invariants.cameBack(host.id, replica) }
        }
    }

    /// Throws the first violation so far.
    func check() throws {
        guard isEnabled else { return }
        if cluster.world.now >= inspectedAt + 20_000_000 {
            inspectedAt = cluster.world.now
            invariants.inspect(cluster)
        }
        if let violation = invariants.violation { throw violation }
    }

    private func applied(_ id: NodeID, _ group: GroupID, _ entry: AppliedEntry) {
        invariants.applied(id, group, entry)
        guard group == .controller, entry.index > stateIndex, let node = cluster.host(id).node else { return }
        stateIndex = entry.index
        guard node.controllerState != state else { return }
        state = node.controllerState
        changedAt = cluster.world.now
    }

    /// The state of all nodes, for a failed run.
    var summary: String {
        cluster.hosts.map { "node \($0.id): \($0.refusal ?? $0.node?.summary ?? "down")" }.joined(separator: "\n")
    }
}

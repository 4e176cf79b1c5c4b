import KVBase
import KVNodeCore
import KVRequests
import KVService
import KVTransport

extension NodeCore {
    /// Whether a request to this node may name its `Writers`.
    func understandsWriters(_ node: NodeID) -> Bool {
        node == settings.node || cluster.connected[node]?.protocolRange.upperBound ?? 0 >= PeerProtocol.writers
    }

    /// Runs `answer` on the home scheduler, once the writers' nodes know of the changes that this node has reported.
    func afterInvalidations(for writers: Writers?, _ answer: @escaping () -> Void) {
        guard let nodes = writers?.waitingNodes, !nodes.isEmpty else { return answer() }
        // SENDABLE: made and run on the home scheduler.
        nonisolated(unsafe) let answer = answer
        messages.whenSettled(at: nodes[...]) { [home] in home.perform { answer() } }
    }
}

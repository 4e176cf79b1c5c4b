import KVBase
import KVTransport

/// One node's simulated connections to its peers, with no message loss and a constant latency.
// SENDABLE: the program has one thread.
final class VirtualTransport: PeerTransport, @unchecked Sendable {
    private let node: NodeID
    private var connected: [GuardedCluster.Host] = []

    init(of node: NodeID) {
        self.node = node
    }

    func connect(to peer: GuardedCluster.Host) { connected.append(peer) }

    func send(_ messages: [PeerMessage], to receiver: NodeID) -> Bool {
        guard let peer = connected.first(where: { $0.id == receiver }) else { return false }
        peer.home.execute(afterNanoseconds: 50_000) { [node] in peer.node.receive(messages, from: node) }
        return true
    }

    func isConnected(_ node: NodeID) -> Bool { connected.contains { $0.id == node } }

    func setPeer(_ node: NodeID, address: String) {}

    func removePeer(_ node: NodeID) {}

    var peers: [NodeID] { connected.map(\.id) }
}

import KVBase
package import KVService
import KVTransport

// Connects the hub of pub/sub and CLIENT TRACKING with the node's peers, turns and leaders.

extension Node {
    package var messageHub: MessageHub? { messages }

    /// Follows a peer's connection, which has just opened or closed.
    func updateMessageLink(to node: NodeID) {
        let understands = { (hello: PeerHello) in hello.featureLevel >= FeatureLevel.applications }
        if connected[node].map(understands) == true {
            messageLinks.connect(node)
        } else {
            messageLinks.disconnect(node)
        }
        messages.noteOlderPeers(exist: !connected.values.allSatisfy(understands))
    }

    func sendMessages() { messageLinks.flush { MessageRelay(self).send($0, to: $1, completion: $2) } }

    /// Invalidates the caches of tracking clients, because an entry that no leader applied has caused no event.
    func noteLeadersForTracking(of groups: [GroupID]) {
        if groups.contains(where: { $0 != .controller }) { messages.invalidateAll() }
    }
}

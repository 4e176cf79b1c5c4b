package import KVBase
package import KVTransport

/// Collects one turn's outgoing messages, so that each peer gets them in a single frame.
///
/// SENDABLE: touched on the home scheduler only.
package final class Outbox: @unchecked Sendable {
    /// The messages for each peer, ascending by node.
    ///
    /// A turn addresses few peers, so searching them costs less than hashing.
    private var queued: [(node: NodeID, messages: [PeerMessage])] = []
    /// The transport that sends the messages; nil until the node starts.
    package private(set) var transport: (any PeerTransport)?

    /// An outbox that drops everything until a transport is attached.
    package init() {}

    package func attach(_ transport: any PeerTransport) {
        self.transport = transport
    }

    /// Queues a message for the end of the turn.
    package func add(_ message: PeerMessage, to node: NodeID) {
        let position = queued.indices.first { queued[$0].node >= node } ?? queued.count
        if position < queued.count, queued[position].node == node {
            queued[position].messages.append(message)
        } else {
            queued.insert((node, [message]), at: position)
        }
    }

    /// Sends one message immediately, for bulk data that needs backpressure; returns whether the transport accepted it.
    package func sendNow(_ message: PeerMessage, to node: NodeID) -> Bool {
        transport?.send([message], to: node) ?? false
    }

    /// Hands all queued messages to the transport.
    ///
    /// If the transport refuses a message, it is passed to `undelivered`; such a message has certainly not arrived.
    package func flush(undelivered: (NodeID, PeerMessage) -> Void) {
        guard !queued.isEmpty else { return }
        let leaving = queued
        queued.removeAll(keepingCapacity: true)
        for (node, messages) in leaving where transport?.send(messages, to: node) != true {
            for message in messages { undelivered(node, message) }
        }
    }
}

package import KVBase
package import KVTransport

/// Collects one turn's outgoing messages, so that each peer gets them in a single frame.
///
/// SENDABLE: touched on the home scheduler only.
package final class Outbox: @unchecked Sendable {
    private var queued: [NodeID: [PeerMessage]] = [:]
    /// The transport that sends the messages; nil until the node starts.
    package private(set) var transport: (any PeerTransport)?

    /// An outbox that drops everything until a transport is attached.
    package init() {}

    /// Messages go to `transport` from now on.
    package func attach(_ transport: any PeerTransport) {
        self.transport = transport
    }

    /// Queues a message for the end of the turn.
    package func add(_ message: PeerMessage, to node: NodeID) {
        queued[node, default: []].append(message)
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
        for node in leaving.keys.sorted() {
            guard let messages = leaving[node], !(transport?.send(messages, to: node) ?? false) else { continue }
            for message in messages { undelivered(node, message) }
        }
    }
}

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
    /// The appends in `queued` that wait for a later turn.
    private var batches: [NodeID: AppendBatch] = [:]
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

    /// Hands the queued messages to the transport; appends for the `standby` may stay for a later turn.
    ///
    /// If the transport refuses a message, it is passed to `undelivered`; such a message has certainly not arrived.
    package func flush(standby: Set<NodeID> = [], now: UInt64 = 0, undelivered: (NodeID, PeerMessage) -> Void) {
        guard !queued.isEmpty else { return }
        let leaving = queued
        queued.removeAll(keepingCapacity: true)
        // Queue the waiting messages again first, because `undelivered` may add further ones.
        let waiting = standby.isEmpty && batches.isEmpty ? [] : keepWaiting(of: leaving, standby, now: now)
        for (node, messages) in leaving where !waiting.contains(node) && transport?.send(messages, to: node) != true {
            for message in messages { undelivered(node, message) }
        }
    }

    /// Puts the messages that may wait back into the queue, and returns their nodes.
    private func keepWaiting(
        of leaving: [(node: NodeID, messages: [PeerMessage])],
        _ standby: Set<NodeID>,
        now: UInt64
    ) -> [NodeID] {
        for (node, messages) in leaving {
            var batch = batches.removeValue(forKey: node) ?? AppendBatch(now: now)
            guard standby.contains(node), batch.mayWait(messages, now: now) else { continue }
            batches[node] = batch
            queued.append((node, messages))
        }
        return queued.map(\.node)
    }
}

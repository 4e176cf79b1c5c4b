import DequeModule
package import KVBase
package import KVReplication
import KVRequests
package import KVTransport

/// Keeps large replies to forwarded requests from overflowing the links to other nodes.
///
/// Home scheduler only.
package final class ForwardedReplies {
    private static let busy = ServiceError(.unavailable, "the leader's link is busy with large replies; try again")

    private let budget: ReplyBudget
    /// The size of the replies accepted for each peer since the outbox was last flushed.
    private var admitted: [NodeID: Int] = [:]
    /// Replies that did not fit into a peer's send queue.
    ///
    /// They are kept instead of dropped, because a write cannot be run again to reproduce its reply.
    private var unsent: [NodeID: Deque<ProxiedReplies>] = [:]

    init(_ budget: ReplyBudget) { self.budget = budget }

    /// A reply that tells the sender to reserve `bytes` of memory and repeat the read.
    static func refusal(bytes: Int) -> Reply { Reply(.failed, integer: Int64(bytes), error: busy) }

    /// Extracts the byte count from a reply made by `refusal`; returns nil for other replies.
    static func refusedBytes(in reply: borrowing Reply) -> Int? {
        guard reply.outcome == .failed, reply.integer > 0, reply.error?.code == busy.code else { return nil }
        return min(Int(reply.integer), Limits.atomicBytesMax)
    }

    func admits(_ bytes: Int, to node: NodeID, queuedBytes: Int) -> Bool {
        guard unsent[node] == nil, Limit.linkReplyBytes.admits(queuedBytes + admitted[node, default: 0] + 1) else {
            return false
        }
        admitted[node, default: 0] += bytes
        return true
    }

    /// Queues replies so that `resend` can send them later.
    ///
    /// They are kept even if the memory budget is exhausted. The peer has reserved memory for them, which bounds them.
    package func keep(_ replies: ProxiedReplies, for node: NodeID) {
        _ = budget.unread.add(replies.payload.count)
        unsent[node, default: []].append(replies)
    }

    /// Whether there are unsent replies for `node`.
    ///
    /// If there are, the caller must queue new replies with `keep(_:for:)`, so that they stay in order.
    func hasUnsent(for node: NodeID) -> Bool { !unsent.isEmpty && unsent[node] != nil }

    /// Retries sending the queued replies.
    ///
    /// Call this method before the outbox is flushed.
    package func resend(through outbox: Outbox) {
        if !admitted.isEmpty { admitted.removeAll(keepingCapacity: true) }
        guard !unsent.isEmpty else { return }
        for node in unsent.keys.ordered() {
            while let replies = unsent[node]?.first,
                outbox.transport?.isConnected(node) != true || outbox.sendNow(.replies(replies), to: node)
            {
                budget.unread.remove(replies.payload.count)
                unsent[node]?.removeFirst()
            }
            if unsent[node]?.isEmpty == true { unsent[node] = nil }
        }
    }
}

import KVBase
import KVRequests

/// Finds out which peers are running now, for one request of an administrator.
///
/// A frozen node keeps its connections, and its last heartbeat looks recent for up to a second. Only the answer to a
/// question that was sent after the request proves that the node still runs. The question is a lookup of a SCAN cursor,
/// which every release answers (docs/formats/proxy.md).
///
/// SENDABLE: touched on the home scheduler only.
final class RollCall: ReplySink, @unchecked Sendable {
    /// No scan ever gets this cursor.
    static let cursor: UInt64 = 0

    private var asked: Set<NodeID> = []
    private var answered: Set<NodeID> = []

    /// Returns false if the node has answered, or a question to it is still open.
    func beginAsking(_ node: NodeID) -> Bool { asked.insert(node).inserted }

    func hasAnswer(from node: NodeID) -> Bool { answered.contains(node) }

    /// Records the reply of the node whose id is `tag`.
    ///
    /// A running peer answers `cursorExpired`; other errors arise on this node.
    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        if reply.error?.code == .cursorExpired { answered.insert(NodeID(tag)) } else { asked.remove(NodeID(tag)) }
    }
}

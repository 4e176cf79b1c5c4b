import KVBase
import KVRequests

/// Checks which peers are currently running, on behalf of one administrative request.
///
/// A frozen node keeps its connections, and its last heartbeat looks recent for up to a second. A node therefore counts
/// as running only if it answers a probe that was sent after the request arrived. The probe is a lookup of a SCAN
/// cursor, which every release answers (docs/formats/proxy.md).
///
/// SENDABLE: touched on the home scheduler only.
final class RollCall: ReplySink, @unchecked Sendable {
    private var asked: Set<NodeID> = []
    private var answered: Set<NodeID> = []

    /// Marks a node as asked; returns false if it has already answered, or if an answer is still pending.
    func beginAsking(_ node: NodeID) -> Bool { asked.insert(node).inserted }

    func hasAnswer(from node: NodeID) -> Bool { answered.contains(node) }

    /// Records a node's reply; the tag is the node's id.
    ///
    /// A running peer always answers with the error `cursorExpired`. Any other error was produced locally, and does not
    /// count as an answer.
    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        if reply.error?.code == .cursorExpired { answered.insert(NodeID(tag)) } else { asked.remove(NodeID(tag)) }
    }
}

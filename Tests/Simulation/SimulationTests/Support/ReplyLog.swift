import KVRequests

/// Keeps the replies to one client.
// SENDABLE: the simulator runs in one thread.
final class ReplyLog: ReplySink, @unchecked Sendable {
    /// The number of replies, including errors.
    private(set) var count = 0
    private(set) var successes: [(tag: UInt64, reply: OwnedReply)] = []

    /// The latest successful reply with this tag.
    subscript(tag: UInt64) -> OwnedReply? { successes.last { $0.tag == tag }?.reply }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        count += 1
        if reply.outcome != .failed { successes.append((tag, OwnedReply(copying: reply))) }
    }
}

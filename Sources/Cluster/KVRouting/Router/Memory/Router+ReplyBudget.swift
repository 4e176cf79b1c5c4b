import KVNodeCore
package import KVReplication
package import KVRequests

extension Router {
    /// How long a GET of a large value may wait in its group's queue, which sends only one large value per scheduler
    /// turn.
    ///
    /// After this time, the GET moves to the memory queue, which serves clients round-robin.
    private static let queueNanosecondsMax: UInt64 = 100_000_000

    package var replyBudget: ReplyBudget? { memory?.budget }

    package func reserve(
        _ bytes: Int,
        for sink: any ReplySink,
        tag: UInt64,
        _ start: @escaping @Sendable (ReplyCharge?) -> Void
    ) {
        core.home.perform { [self] in
            guard let memory else { return start(nil) }
            memory.reserve(MemoryQueue.Claim(kind: .write, bytes: bytes, sink: sink, tag: tag)) { start($0) }
        }
    }

    package func admitsReply(of bytes: Int, to request: RoutedRequest, _ origin: Origin) -> Bool {
        assert(core.home.isCurrentOrIdle)
        guard let memory else { return true }
        let isLate =
            request.item.operation == .get && bytes > MemoryQueue.modestBytesMax
            && core.requestDeadline > origin.deadline
                &+ Self.queueNanosecondsMax
        guard let proxy = origin.sink as? IncomingProxy else {
            return memory.admitsReply(of: bytes, to: request.bytes, request.item, origin, mustQueue: isLate, at: self)
        }
        if bytes > LongForwarding.wholeReplyBytesMax {
            // Such a reply is fetched in parts, so it needs no room on the link.
            if core.host.answers.hasRoom(in: .transfers) { return true }
        } else {
            // The forwarding node reserves at most `readingBytesMax` for replies, and would drop anything beyond that.
            let isWanted = proxy.sentBytes < MemoryQueue.readingBytesMax
            let queued = core.outbox.transport?.queuedBytes(to: proxy.from) ?? 0
            if isWanted, memory.forwarded.admits(bytes, to: proxy.from, queuedBytes: queued) { return true }
        }
        origin.complete(ForwardedReplies.refusal(bytes: bytes))
        return false
    }
}

import KVBase
import KVRequests

/// Sends a `ShardRequest` once for each shard, even if this node's map lacks a split.
///
/// A shard that has been split says in its reply where its slots end. If they end earlier than the map says, the
/// request is sent again for the remaining slots.
///
/// SENDABLE: its state never changes.
final class SlotCoverage: ReplySink, @unchecked Sendable {
    private let request: ShardRequest
    private let replies: ShardReplies
    private let router: Router

    /// Sends the request to every shard; `starts` has the first slot of each shard, in ascending order.
    static func send(
        _ request: ShardRequest,
        toShardsAt starts: [Int],
        through router: Router,
        _ completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) {
        SlotCoverage(request, ShardReplies(count: starts.count, completion), router).send(starts, end: Slot.count)
    }

    private init(_ request: ShardRequest, _ replies: ShardReplies, _ router: Router) {
        (self.request, self.replies, self.router) = (request, replies, router)
    }

    /// Sends one request per start slot; each request's tag is the end of the slot range that it must cover.
    private func send(_ starts: [Int], end: Int) {
        var batch = RequestBatch()
        for (start, end) in zip(starts, starts.dropFirst() + [end]) {
            request.add(to: &batch, Slot(rawValue: UInt16(start)), tag: UInt64(end))
        }
        if request.clears { batch.joinLast(starts.count) }
        router.route(batch, to: self)
    }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        let (covered, end) = (Int(reply.integer), Int(tag))
        if reply.error == nil, covered > 0, covered < end, !router.settings.plantedBugs.contains(.coversByShardNumber) {
            replies.expectAnother()
            // Defer the new request, because this reply may arrive while an entry is being applied.
            router.home.execute { self.send([covered], end: end) }
        }
        replies.complete(tag, reply)
    }
}

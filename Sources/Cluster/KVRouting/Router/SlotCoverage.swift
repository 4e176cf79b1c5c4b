import KVBase
import KVNodeCore
import KVRequests

/// Sends a `ShardRequest` once for each shard, even if this node's map lacks a split.
///
/// A shard that has been split says in its reply where its slots end. If they end earlier than the map says, the
/// request is sent again for the remaining slots.
///
/// SENDABLE: touched on the home scheduler only.
final class SlotCoverage: ReplySink, @unchecked Sendable {
    private let request: ShardRequest
    private let replies: ShardReplies
    private let router: Router
    private let effect: Effect

    /// Whether a shard has applied the request, or may still do so.
    ///
    /// SENDABLE: touched on the home scheduler only.
    private final class Effect: @unchecked Sendable { var isPossible = false }

    /// Sends the request to every shard; `starts` has the first slot of each shard, in ascending order.
    static func send(
        _ request: ShardRequest,
        toShardsAt starts: [Int],
        through router: Router,
        _ completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) {
        let effect = Effect()
        let replies = ShardReplies(count: starts.count) { result in
            completion(result.mapError { request.clears && effect.isPossible ? partialFlush(after: $0) : $0 })
        }
        SlotCoverage(request, replies, router, effect).send(starts, end: Slot.count)
    }

    /// A client takes a refusal to mean that its keys are still there, so one shard's refusal must not be passed on.
    private static func partialFlush(after error: ServiceError) -> ServiceError {
        guard error.code != .unknownOutcome else { return error }
        return ServiceError(.unknownOutcome, "the flush may have deleted only some of the keys: \(error.message)")
    }

    private init(_ request: ShardRequest, _ replies: ShardReplies, _ router: Router, _ effect: Effect) {
        (self.request, self.replies, self.router, self.effect) = (request, replies, router, effect)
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
        if reply.error == nil, covered > 0, covered < end,
            !router.core.settings.plantedBugs.contains(.coversByShardNumber)
        {
            replies.expectAnother()
            // Defer the new request, because this reply may arrive while an entry is being applied.
            router.core.home.execute { self.send([covered], end: end) }
        }
        if reply.error?.code ?? .unknownOutcome == .unknownOutcome { effect.isPossible = true }
        replies.complete(tag, reply)
    }
}

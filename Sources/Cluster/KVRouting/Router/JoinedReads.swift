import KVBase
import KVNodeCore
import KVReplication
import KVRequests

/// Combines several reads of one group, such as the reads of an MGET, into a single `GroupView` request.
///
/// This keeps the reads together during queueing, retries and leader changes. Each read still gets its own reply.
///
/// SENDABLE: touched on the home scheduler only.
final class JoinedReads: ReplySink, @unchecked Sendable {
    /// The lowest feature level that supports `GroupView` requests.
    ///
    /// Older nodes would mistake such a request for a write, or fail to decode it.
    private static let supportedLevelMin = UInt32(FeatureLevel.largeWrites)
    /// The pause before the reads are regrouped and retried, if two nodes disagree about a shard's owner.
    private static let retryNanoseconds: UInt64 = 5_000_000

    private let weakRouter: WeakRouter
    /// The batch that holds the encoded bytes of the joined reads.
    private let batch: RequestBatch
    private let reads: ArraySlice<RequestBatch.Item>
    private let sink: any ReplySink
    private let deadline: UInt64
    private var unanswered: ArraySlice<RequestBatch.Item>
    /// Keeps the view open between its parts.
    private var handle: AnswerHandle?

    /// Routes a sequence of joined reads, sending one request to each group involved.
    static func route(
        _ run: ArraySlice<RequestBatch.Item>,
        of batch: RequestBatch,
        to sink: any ReplySink,
        deadline: UInt64,
        at router: Router
    ) {
        var reads = Array(run)
        if router.core.cluster.connected.values.contains(where: { $0.featureLevel < supportedLevelMin })
            || router.core.settings.plantedBugs.contains(.readsKeysApart)
        {
            for index in reads.indices { reads[index].joinsPrevious = false }
        } else if router.core.controller.hasFurtherGroups {
            reads.joinByGroup { router.core.cluster.shardMap.locate($0).group }
        }
        var rest = reads[...]
        while let first = rest.first {
            let end = rest.dropFirst().firstIndex { !$0.joinsPrevious } ?? rest.endIndex
            if end == rest.startIndex + 1 {
                send(first, of: batch, to: sink, deadline: deadline, at: router)
            } else {
                JoinedReads(rest[..<end], batch, sink, deadline, router).begin(at: router)
            }
            rest = rest[end...]
        }
    }

    private static func send(
        _ item: RequestBatch.Item,
        of batch: RequestBatch,
        to sink: any ReplySink,
        deadline: UInt64,
        at router: Router
    ) {
        let origin = Origin(sink: sink, tag: item.tag, deadline: deadline, arrival: router.takeArrivals(1))
        batch.withRequest(item) { router.route($0, item: item, origin: origin) }
        router.core.turnEnd.ask()
    }

    private init(
        _ reads: ArraySlice<RequestBatch.Item>,
        _ batch: RequestBatch,
        _ sink: any ReplySink,
        _ deadline: UInt64,
        _ router: Router
    ) {
        (self.reads, unanswered, self.batch, self.sink, self.deadline) = (reads, reads, batch, sink, deadline)
        weakRouter = router.weakSelf
    }

    private func begin(at router: Router) {
        let view = batch.groupView(of: reads)
        Self.send(view.items[0], of: view, to: self, deadline: deadline, at: router)
    }

    /// The destination of the next reply: the client's sink, and the tag of the first unanswered read.
    var nextReader: (sink: any ReplySink, tag: UInt64) { (sink, unanswered.first?.tag ?? 0) }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) { complete(tag, reply, readAt: nil) }

    func complete(_ tag: UInt64, _ reply: borrowing Reply, readAt position: ReadPosition?) {
        handle = reply.handle
        if let error = reply.error { return error.isApart ? divideAgain() : fail(error) }
        let before = unanswered.count
        let decoded: Void? = try? ReplyFormat.decode(reply.value ?? .empty) { _, answer in
            if let read = unanswered.popFirst() { sink.complete(read.tag, answer, readAt: position) }
        }
        guard let next = unanswered.first else { return }
        guard decoded != nil, unanswered.count < before, reply.integer != 0, let router = weakRouter.value else {
            return fail(ServiceError(.internalError, "the answer to a read of several keys is incomplete"))
        }
        var request = RequestBatch()
        request.readOn(reply.integer, next.slot, tag: 0, consistency: next.consistency)
        if let memory = router.memory {
            let bytes = max(reply.value?.count ?? 0, Limits.valueBytesDefault)
            memory.read(request.bytes, request.items[0], replyBytes: bytes, for: self, 0, at: router)
            return memory.lookSoon()
        }
        Self.send(request.items[0], of: request, to: self, deadline: router.newDeadline, at: router)
    }

    func pipelineNumber(of tag: UInt64) -> UInt32? { sink.pipelineNumber(of: reads[reads.startIndex].tag) }

    private func divideAgain() {
        let moved = ServiceError(.moving, "a shard has moved to another group during the read; try again")
        guard let router = weakRouter.value, router.core.clock.monotonicNanoseconds < deadline,
            unanswered.count == reads.count
        else { return fail(moved) }
        _ = router.core.home.schedule(afterNanoseconds: Self.retryNanoseconds) { [self] in
            guard let router = weakRouter.value else { return fail(moved) }
            Self.route(reads, of: batch, to: sink, deadline: deadline, at: router)
        }
    }

    private func fail(_ error: ServiceError) {
        while let read = unanswered.popFirst() { sink.complete(read.tag, .failed(error.withoutEffect)) }
    }
}

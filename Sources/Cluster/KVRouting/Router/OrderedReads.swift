import KVBase
import KVNodeCore
import KVRequests

/// Keeps a client's reads of one group in order, so that no read sees an older state than the reads before it.
///
/// The reads start together, and nearly always see the same state. But a read can run late, for example after waiting
/// for memory or a lock. Each reply therefore names the state that it saw, and replies are passed on in order. If one
/// is too old, it is dropped, and the rest of the reads run again.
///
/// SENDABLE: touched on the home scheduler only.
final class OrderedReads: ReplySink, @unchecked Sendable {
    private typealias Reads = ArraySlice<RequestBatch.Item>
    private typealias Answer = (result: Result<OwnedReply, ServiceError>, position: ReadPosition?)

    private let weakRouter: WeakRouter
    /// The batch that holds the encoded bytes of the reads.
    private let batch: RequestBatch
    private let sink: any ReplySink
    /// The reads that this attempt has sent, and those that a later attempt will send.
    private let sent: Reads
    private let unsent: Reads
    /// Identifies this attempt in lock queues; nil with one group, which has no locks.
    private let number: UInt32?
    /// The index in `sent` of the first read whose reply has not been passed on.
    private var next: Int
    /// The replies that came before their turn, by tag.
    private var early: [UInt64: Answer] = [:]
    private var newest: ReadPosition?
    /// Whether another attempt has taken over, so that further replies are dropped.
    private var isOver = false

    /// Routes a batch that holds only reads.
    static func route(_ batch: RequestBatch, to sink: any ReplySink, at router: Router, after wait: EarlierWait? = nil)
    {
        // Joined reads see one state of each group anyway.
        guard router.core.controller.hasFurtherGroups, !batch.joins || !JoinedReads.isLong(batch.items[...]) else {
            return start(batch.items[...], countMax: .max, of: batch, to: sink, at: router, after: wait)
        }
        let map = router.core.cluster.shardMap
        var reads = batch.items
        if batch.joins { reads.joinByGroup { map.locate($0).group } }
        reads.sort { (map.locate($0.slot).group, $0.tag) < (map.locate($1.slot).group, $1.tag) }
        var rest = reads[...]
        while let group = rest.first.map({ map.locate($0.slot).group }) {
            let same = rest.prefix { map.locate($0.slot).group == group }
            start(same, countMax: .max, of: batch, to: sink, at: router, after: wait)
            rest = rest[same.endIndex...]
        }
    }

    /// Sends the first `countMax` reads, and all that are joined to them.
    private static func start(
        _ reads: Reads,
        countMax: Int,
        of batch: RequestBatch,
        to sink: any ReplySink,
        at router: Router,
        after wait: EarlierWait? = nil
    ) {
        // Joined reads see one state anyway.
        guard reads.dropFirst().contains(where: { !$0.joinsPrevious }) else {
            return router.routeReads(reads, of: batch, to: sink, after: wait)
        }
        let end = reads.dropFirst(countMax).firstIndex { !$0.joinsPrevious } ?? reads.endIndex
        let ordered = OrderedReads(reads[..<end], reads[end...], batch, sink, router)
        router.routeReads(reads[..<end], of: batch, to: ordered, after: wait)
    }

    private init(_ sent: Reads, _ unsent: Reads, _ batch: RequestBatch, _ sink: any ReplySink, _ router: Router) {
        (self.sent, self.unsent, self.batch, self.sink, next) = (sent, unsent, batch, sink, sent.startIndex)
        number =
            router.core.controller.hasFurtherGroups ? max(1, UInt32(truncatingIfNeeded: router.takeArrivals(1))) : nil
        weakRouter = router.weakSelf
    }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) { complete(tag, reply, readAt: nil) }

    func complete(_ tag: UInt64, _ reply: borrowing Reply, readAt position: ReadPosition?) {
        guard !isOver else { return }
        guard sent[next].tag == tag else {
            early[tag] = (reply.owned, position)
            return
        }
        guard accepts(position) else { return }
        sink.complete(tag, reply)
        if !early.isEmpty { passEarlyReplies() }
        if next == sent.endIndex, !unsent.isEmpty { handOver(countMax: 2 * sent.count) }
    }

    func pipelineNumber(of tag: UInt64) -> UInt32? { number }

    func interest(in tag: UInt64) -> ReadInterest? { sink.interest(in: tag) }

    func demand(for tag: UInt64, bytes: Int) -> ReplyDemand { isOver ? .gone : sink.demand(for: tag, bytes: bytes) }

    func keep(_ charge: ReplyCharge, for tag: UInt64) { if !isOver { sink.keep(charge, for: tag) } }

    private func passEarlyReplies() {
        while next < sent.endIndex, case let tag = sent[next].tag, let answer = early.removeValue(forKey: tag),
            accepts(answer.position)
        {
            switch answer.result {
            case .success(let owned): owned.lend { sink.complete(tag, $0) }
            case .failure(let error): sink.complete(tag, .failed(error))
            }
        }
    }

    /// Counts the next read as answered, unless it saw too old a state.
    ///
    /// Errors have no position, and are always accepted.
    @inline(__always)
    private func accepts(_ position: ReadPosition?) -> Bool {
        if let position {
            if let newest, !position.includes(newest) {
                // Repeat only as many reads at a time as have just succeeded, so that the wasted work stays linear.
                handOver(countMax: next - sent.startIndex)
                return false
            }
            newest = position
        }
        next += 1
        return true
    }

    /// Leaves the unanswered reads to a new attempt, whose first reply is always accepted.
    private func handOver(countMax: Int) {
        (isOver, early) = (true, [:])
        let rest = sent[next...] + unsent
        guard let router = weakRouter.value else {
            for read in rest { sink.complete(read.tag, .failed(ServiceError(.unavailable, "the node has stopped"))) }
            return
        }
        router.repeatedReads += UInt64(sent.endIndex - next)
        // Start in a later job, because a replica may be in the middle of serving reads.
        router.core.home.execute { [batch, sink] in
            Self.start(rest, countMax: countMax, of: batch, to: sink, at: router)
        }
    }
}

import KVBase
import KVNodeCore
import KVReplication
import KVRequests

/// Combines several reads of one group, such as the reads of an MGET, into a single `GroupRead` request.
///
/// This keeps the reads together during queueing, retries and leader changes. Each read still gets its own reply.
/// A long sequence is divided and answered in slices, each of which is a job of its own.
///
/// SENDABLE: touched on the home scheduler only.
final class JoinedReads: ReplySink, @unchecked Sendable {
    /// The pause before the reads are regrouped and retried, if two nodes disagree about a shard's owner.
    private static let retryNanoseconds: UInt64 = 5_000_000
    private static let incomplete = ServiceError(.internalError, "the answer to a read of several keys is incomplete")

    /// How many reads one job handles.
    private static var sliceCount: Int { 4 * Limit.homeGroupReadKeys.value }

    private let weakRouter: WeakRouter
    /// The batch that holds the encoded bytes of the joined reads.
    private let batch: RequestBatch
    private let reads: ArraySlice<RequestBatch.Item>
    private let sink: any ReplySink
    private let deadline: UInt64
    private var unanswered: ArraySlice<RequestBatch.Item>
    /// Keeps the group read open between its parts.
    private var handle: AnswerHandle?

    /// Routes a sequence of joined reads, sending one request to each group involved.
    static func route(
        _ run: ArraySlice<RequestBatch.Item>,
        of batch: RequestBatch,
        to sink: any ReplySink,
        deadline: UInt64,
        at router: Router
    ) {
        let areApart = router.core.settings.plantedBugs.contains(.readsKeysApart)
        if !areApart, isLong(run) {
            return divide(Division(run, of: batch), to: sink, deadline: deadline, at: router)
        }
        var reads = Array(run)
        if areApart {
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
                JoinedReads(rest[..<end], batch, sink, deadline, router).begin(
                    batch.groupRead(of: rest[..<end]),
                    at: router
                )
            }
            rest = rest[end...]
        }
    }

    /// Whether the reads are one joined sequence that takes several slices.
    static func isLong(_ reads: ArraySlice<RequestBatch.Item>) -> Bool {
        reads.count > sliceCount && reads.dropFirst().allSatisfy { $0.joinsPrevious }
    }

    /// Lets successive jobs change one `ReadDivision` without copying it.
    ///
    /// SENDABLE: touched on the home scheduler only.
    private final class Division: @unchecked Sendable {
        var reads: ReadDivision

        init(_ run: ArraySlice<RequestBatch.Item>, of batch: RequestBatch) { reads = ReadDivision(run, of: batch) }
    }

    private static func divide(_ division: Division, to sink: any ReplySink, deadline: UInt64, at router: Router) {
        router.core.home.execute {
            let map = router.core.cluster.shardMap
            division.reads.advance(by: sliceCount) { map.locate($0).group }
            guard division.reads.isComplete else { return divide(division, to: sink, deadline: deadline, at: router) }
            for part in division.reads.parts {
                router.core.home.execute { [batch = division.reads.batch] in
                    let groupRead = RequestBatch.groupRead(like: part.reads[0], body: part.body)
                    JoinedReads(part.reads[...], batch, sink, deadline, router).begin(groupRead, at: router)
                }
            }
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

    private func begin(_ groupRead: RequestBatch, at router: Router) {
        Self.send(groupRead.items[0], of: groupRead, to: self, deadline: deadline, at: router)
    }

    /// The destination of the next reply: the client's sink, and the tag of the first unanswered read.
    var nextReader: (sink: any ReplySink, tag: UInt64) { (sink, unanswered.first?.tag ?? 0) }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) { complete(tag, reply, readAt: nil) }

    func complete(_ tag: UInt64, _ reply: borrowing Reply, readAt position: ReadPosition?) {
        handle = reply.handle
        if let error = reply.error { return error.isApart ? divideAgain() : fail(error) }
        let part = reply.value ?? .empty
        let (cursor, before) = (reply.integer, unanswered.count)
        guard let end = deliverSlice(of: part, readAt: position) else { return fail(Self.incomplete) }
        guard end < part.count else {
            return endPart(cursor: cursor, bytes: part.count, isEmpty: unanswered.count == before)
        }
        deliverLater(Array(part), from: end, cursor: cursor, readAt: position)
    }

    /// Returns the number of bytes that it has delivered; nil if they are malformed.
    private func deliverSlice(of replies: UnsafeRawBufferPointer, readAt position: ReadPosition?) -> Int? {
        try? ReplyFormat.decode(replies, countMax: Self.sliceCount) { _, answer in
            if let read = unanswered.popFirst() { sink.complete(read.tag, answer, readAt: position) }
        }
    }

    private func deliverLater(_ part: [UInt8], from start: Int, cursor: Int64, readAt position: ReadPosition?) {
        guard let router = weakRouter.value else { return fail(Self.incomplete) }
        router.core.home.execute { [self] in
            let count = part[start...].withUnsafeBytes { deliverSlice(of: $0, readAt: position) }
            guard let count else { return fail(Self.incomplete) }
            guard start + count < part.count else { return endPart(cursor: cursor, bytes: part.count, isEmpty: false) }
            deliverLater(part, from: start + count, cursor: cursor, readAt: position)
        }
    }

    /// Asks for the next part, if reads are left.
    private func endPart(cursor: Int64, bytes: Int, isEmpty: Bool) {
        guard let next = unanswered.first else { return }
        guard !isEmpty, cursor != 0, let router = weakRouter.value else { return fail(Self.incomplete) }
        var request = RequestBatch()
        request.readOn(cursor, next.slot, tag: 0, consistency: next.consistency)
        if let memory = router.memory {
            let bytes = max(bytes, Limits.valueBytesDefault)
            memory.read(request.bytes, request.items[0], replyBytes: bytes, for: self, 0, at: router)
            return memory.lookSoon()
        }
        Self.send(request.items[0], of: request, to: self, deadline: router.newDeadline, at: router)
    }

    func pipelineNumber(of tag: UInt64) -> UInt32? { sink.pipelineNumber(of: reads[reads.startIndex].tag) }

    func interest(in tag: UInt64) -> ReadInterest? { sink.interest(in: reads[reads.startIndex].tag) }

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
        let (reply, router) = (Reply.failed(error.withoutEffect), weakRouter.value)
        for _ in 0..<(router == nil ? .max : Self.sliceCount) {
            guard let read = unanswered.popFirst() else { return }
            sink.complete(read.tag, reply)
        }
        router?.core.home.execute { self.fail(error) }
    }
}

import KVBase
import KVEnvironment
import KVNodeCore
import KVReplication
import KVRequests

/// Makes client requests wait until memory is available.
///
/// A request's timeout starts only after this wait. See docs/design/memory.md.
///
/// SENDABLE: touched on the home scheduler only.
package final class MemoryGate: @unchecked Sendable {
    static let overloaded = ServiceError(
        .overloaded,
        "too many requests are waiting for memory; reduce the load, or raise memory.limit"
    )
    /// The bookkeeping memory for each waiting request, in addition to the request itself.
    static let overheadBytes = 256

    let budget: ReplyBudget
    package let forwarded: ForwardedReplies
    private let home: any Scheduler
    private let clock: any Clock
    /// The limit for the waiting reads, and also for the waiting writes.
    let heldBytesMax: Int
    private var heldBytes = 0
    private var queue: MemoryQueue
    private var isTimerSet = false
    private var isLookQueued = false

    init(_ budget: ReplyBudget, _ environment: NodeEnvironment) {
        (self.budget, home, clock) = (budget, environment.home, environment.clock)
        heldBytesMax = max(budget.bytesMax, Limits.batchBytesMax)
        queue = MemoryQueue(budget)
        forwarded = ForwardedReplies(budget)
    }

    // MARK: Waiting

    /// Accounts for the memory of a request that is about to wait.
    ///
    /// Returns false if the waiting requests have already reached `heldBytesMax`.
    func hold(bytes: Int, mayRefuse: Bool = true) -> Bool {
        assert(home.isCurrentOrIdle)
        guard heldBytes < heldBytesMax || !mayRefuse else { return false }
        heldBytes += bytes + Self.overheadBytes
        return true
    }

    func release(bytes: Int) { heldBytes -= bytes + Self.overheadBytes }

    func grant(_ claim: MemoryQueue.Claim) -> ReplyCharge? { queue.grant(claim) }

    func wait(_ claim: MemoryQueue.Claim, _ start: @escaping MemoryQueue.Start) {
        assert(home.isCurrentOrIdle)
        queue.add(claim, start)
        setTimer()
    }

    func reserve(_ claim: MemoryQueue.Claim, _ start: @escaping MemoryQueue.Start) {
        assert(home.isCurrentOrIdle)
        if let charge = grant(claim) { start(charge) } else { wait(claim, start) }
    }

    /// Schedules the next check of the queue; longer queues are checked less often.
    ///
    /// Polling is necessary, because any thread can release memory without notifying this object.
    private func setTimer() {
        guard !isTimerSet, queue.count > 0 else { return }
        isTimerSet = true
        _ = home.schedule(afterNanoseconds: 1_000_000 + 5_000 * UInt64(queue.lineCount)) { [weak self] in
            self?.isTimerSet = false
            self?.look()
        }
    }

    /// Checks the queue without waiting for the timer, unless the queue is long.
    func lookSoon() {
        guard !isLookQueued, (1...64).contains(queue.lineCount) else { return }
        isLookQueued = true
        home.execute { [weak self] in
            self?.isLookQueued = false
            self?.look()
        }
    }

    private func look() {
        for (start, charge) in queue.takeGranted(now: clock.monotonicNanoseconds) { start(charge) }
        setTimer()
    }

    // MARK: Pages

    /// Calls `start` when there is room for a page of keys or changes, and for its encoded form.
    func reservePage(of bytes: Int, _ start: @escaping MemoryQueue.Start) {
        assert(home.isCurrentOrIdle)
        reserve(MemoryQueue.Claim(kind: .page, bytes: 2 * bytes), start)
    }

    /// Charges a page's actual size to the budget, to replace the estimate from `reservePage`.
    ///
    /// Any thread may call this.
    func charge(forPageOf bytes: Int) -> ReplyCharge { ReplyCharge(2 * bytes, to: budget) }

    // MARK: Reads

    /// Returns true if there is enough memory to deliver a read's reply now.
    ///
    /// Otherwise, this method queues the read to run again once memory is available, and returns false.
    func admitsReply(
        of bytes: Int,
        to request: UnsafeRawBufferPointer,
        _ item: RequestBatch.Item,
        _ origin: Origin,
        mustQueue: Bool = false,
        at router: Router
    ) -> Bool {
        assert(home.isCurrentOrIdle)
        // Always admit these reads. A `PaidRead` has already reserved its memory, and `readOn` continues an earlier
        // read.
        if item.operation == .readOn || origin.sink is PaidRead { return true }
        let (sink, tag) = Self.client(origin.sink, origin.tag)
        guard !mustQueue, let charge = grant(MemoryQueue.Claim(kind: .read, bytes: bytes, sink: sink, tag: tag)) else {
            read(Array(request), item, replyBytes: bytes, for: origin.sink, origin.tag, at: router)
            return false
        }
        sink.keep(charge, for: tag)
        return true
    }

    /// Routes a read when there is room for its reply.
    func read(
        _ request: [UInt8],
        _ item: RequestBatch.Item,
        replyBytes: Int,
        for waiter: any ReplySink,
        _ tag: UInt64,
        at router: Router
    ) {
        assert(home.isCurrentOrIdle)
        let sink = (waiter as? PaidRead)?.end() ?? waiter
        // Refusing a later part would cut off a reply that has begun.
        guard hold(bytes: request.count, mayRefuse: item.operation != .readOn) else {
            return sink.complete(tag, .failed(Self.overloaded))
        }
        let client = Self.client(sink, tag)
        let claim = MemoryQueue.Claim(kind: .read, bytes: replyBytes, sink: client.sink, tag: client.tag)
        wait(claim) { [unowned self, weakRouter = router.weakSelf] charge in
            release(bytes: request.count)
            let paid = PaidRead(sink, charge, self)
            guard let router = weakRouter.value, client.sink.demand(for: client.tag, bytes: 0) != .gone else {
                return paid.complete(tag, .failed(ServiceError(.unavailable, "the connection has closed")))
            }
            let deadline = router.core.requestDeadline
            let origin = Origin(sink: paid, tag: tag, deadline: deadline, arrival: router.takeArrivals(1))
            request.withUnsafeBytes { router.route($0, item: item, origin: origin) }
            router.core.turnEnd.ask()
        }
    }

    /// Returns the client's own sink and tag, unwrapping `sink` if it is a `JoinedReads`.
    private static func client(_ sink: any ReplySink, _ tag: UInt64) -> (sink: any ReplySink, tag: UInt64) {
        (sink as? JoinedReads)?.nextReader ?? (sink, tag)
    }

    /// A read that has already reserved the memory for its reply.
    ///
    /// SENDABLE: touched on the home scheduler only.
    private final class PaidRead: ReplySink, @unchecked Sendable {
        private let sink: any ReplySink
        private var charge: ReplyCharge?
        private let gate: MemoryGate

        init(_ sink: any ReplySink, _ charge: ReplyCharge, _ gate: MemoryGate) {
            (self.sink, self.charge, self.gate) = (sink, charge, gate)
        }

        /// Releases the reserved memory, and returns the sink that waits for the reply.
        func end() -> any ReplySink {
            if let charge = charge.take() { gate.queue.readEnded(bytes: charge.bytes) }
            return sink
        }

        func interest(in tag: UInt64) -> ReadInterest? { sink.interest(in: tag) }

        func complete(_ tag: UInt64, _ reply: borrowing Reply) { complete(tag, reply, readAt: nil) }

        func complete(_ tag: UInt64, _ reply: borrowing Reply, readAt position: ReadPosition?) {
            let client = MemoryGate.client(sink, tag)
            client.sink.keep(ReplyCharge(reply.value?.count ?? 0, to: gate.budget), for: client.tag)
            end().complete(tag, reply, readAt: position)
            gate.lookSoon()
        }
    }
}

import KVAccess
import KVBase
import KVRequests
import NIOCore
import Synchronization

/// Tracks a pipeline's requests in flight, and the answers that have not been sent yet.
///
/// At most `countMax` of these may exist in total, so the stream's reader must call `room(orWake:)` before it submits
/// requests. The stream's writer takes all available answers together. Either side can ask to be woken when it has
/// work again.
///
/// Replies may arrive on any thread. Both sides must run on one event loop, because the writer submits the writes that
/// have waited, and the reader's must not overtake them.
final class PipelineSink: ReplySink, Requester {
    /// Called once, on any thread, when the waiting side should try again.
    typealias Wake = @Sendable () -> Void

    enum Ready {
        case answers([Kv_V1_PipelineResponse.Answer])
        case none
        /// The pipeline has ended; the error is set if it ended early.
        case over((any Error)?)
    }

    struct InFlight: Sendable {
        var id: UInt64
        var asked: Asked
        var started: NIODeadline
        var key: KeyStart?
        /// Nil unless the request only reads.
        var readSlot: Slot?
        var charge: ReplyCharge?
    }

    private struct OpenedRead {
        let tag: UInt64
        let reply: OwnedReply
    }

    private struct State {
        var underWay: [UInt64: InFlight] = [:]
        var order = PipelineOrder()
        /// The long strings that wait until the client has room for them.
        var opened: [OpenedRead] = []
        /// The tag of the string that is being assembled.
        var assembling: UInt64?
        var ready: [Kv_V1_PipelineResponse.Answer] = []
        var readyBytes = 0
        /// The number of answers that the writer has taken but not yet written.
        var leaving = 0
        var leavingBytes = 0
        var writer: Wake?
        var reader: Wake?
        var isInputOver = false
        var isStopped = false
        /// Whether the writer has stopped for good.
        var isAbandoned = false
        /// Whether the client has left too many bytes unread.
        var isUnread = false
        var failure: (any Error)?

        var unanswered: Int { underWay.count + ready.count + leaving }
    }

    /// Large replies are delayed while the client has at least this many unread bytes.
    private static let aheadBytesMax = 4 << 20

    private let countMax: Int
    private let bytesMax: Int
    private let all: ByteBudget
    /// The budget for the writes that wait.
    private let input: ByteBudget
    private let metrics: GRPCMetrics
    private let slowCalls: SlowCalls
    private let wholeValues: WholeValues
    private let state = Mutex(State())

    init(
        countMax: Int,
        bytesMax: Int,
        of all: ByteBudget,
        input: ByteBudget,
        _ metrics: GRPCMetrics,
        _ slowCalls: SlowCalls,
        wholeValues: WholeValues
    ) {
        self.wholeValues = wholeValues
        self.countMax = countMax
        self.bytesMax = bytesMax
        self.all = all
        self.input = input
        self.metrics = metrics
        self.slowCalls = slowCalls
    }

    deinit {
        all.remove(state.withLock { $0.readyBytes + $0.leavingBytes })
        input.remove(state.withLock { $0.order.heldBytes })
    }

    // MARK: The reader's side

    /// Returns how many more requests may be submitted, or 0 if the caller should stop reading requests.
    ///
    /// If too many requests are unanswered, this returns nil and calls `wake` later.
    func room(orWake wake: Wake?) -> Int? {
        state.withLock { state in
            if state.isStopped { return 0 }
            let room = countMax - state.unanswered
            let held = state.order.heldBytes
            // Half of the budget stays free, because a call that exceeds it is ended.
            if room > 0, held == 0 || (held < bytesMax && !input.isHalfUsed) { return room }
            state.reader = wake
            return nil
        }
    }

    func messageBegan() { state.withLock { $0.order.messageBegan() } }

    /// Registers the requests of a batch, and submits those that need not wait.
    func submit(_ requests: [(item: RequestBatch.Item, InFlight)], of batch: RequestBatch) {
        let withheld = state.withLock { state -> [UInt64: PipelineOrder.Turn] in
            var turns: [UInt64: PipelineOrder.Turn] = [:]
            let heldBytes = state.order.heldBytes
            for (item, request) in requests {
                state.underWay[item.tag] = request
                let turn = state.order.admit(item, of: batch, onlyReads: request.readSlot != nil)
                if turn != .now { turns[item.tag] = turn }
            }
            if !turns.isEmpty { _ = input.add(state.order.heldBytes - heldBytes) }
            return turns
        }
        guard !withheld.isEmpty else { return slowCalls.session.submit(batch, to: self) }
        var rest = RequestBatch()
        for item in batch.items {
            switch withheld[item.tag] ?? .now {
            case .now: batch.withRequest(item) { rest.append($0, like: item, tag: item.tag, joinsPrevious: false) }
            case .later: break
            case .refused(let error): finish(item.tag, .failed(error))
            }
        }
        if !rest.items.isEmpty { slowCalls.session.submit(rest, to: self) }
    }

    /// Answers a request with a failure without submitting it.
    func refuse(_ id: UInt64, _ failure: GRPCFailure) {
        metrics.reject(failure)
        var answer = Kv_V1_PipelineResponse.Answer()
        answer.id = id
        answer.error = failure.inPipeline
        push(answer, bytes: 64, ending: nil, failure: failure)
    }

    /// Marks the end of the input; `failure` is set if the input was unreadable.
    func endInput(_ failure: (any Error)? = nil) {
        let writer = state.withLock { state in
            state.isInputOver = true
            if let failure {
                state.failure = failure
                state.isStopped = true
            }
            return state.writer.take()
        }
        writer?()
    }

    /// Stops reading, but still answers the requests in flight.
    func stop(_ failure: any Error) {
        let (writer, reader) = state.withLock { state in
            state.isStopped = true
            if state.failure == nil { state.failure = failure }
            return (state.writer.take(), state.reader.take())
        }
        writer?()
        reader?()
    }

    // MARK: The service's side

    func hasAbandoned(_ tag: UInt64) -> Bool { state.withLock { $0.isAbandoned } }

    func demand(for tag: UInt64, bytes: Int) -> ReplyDemand {
        state.withLock { state in
            if state.isAbandoned { return .gone }
            return state.readyBytes + state.leavingBytes < Self.aheadBytesMax ? .ready : .later
        }
    }

    func keep(_ charge: ReplyCharge, for tag: UInt64) { state.withLock { $0.underWay[tag]?.charge = charge } }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        guard reply.outcome == .opened else { return finish(tag, reply) }
        let read = OpenedRead(tag: tag, reply: OwnedReply(copying: reply))
        state.withLock { if !$0.isAbandoned { $0.opened.append(read) } }
        assembleNext()
    }

    /// Fetches one long string at a time, so that a client that keeps reading never has too many unread bytes.
    private func assembleNext() {
        let next = state.withLock { state -> OpenedRead? in
            guard !state.opened.isEmpty, state.assembling == nil,
                state.readyBytes + state.leavingBytes < Self.aheadBytesMax
            else { return nil }
            state.assembling = state.opened[0].tag
            return state.opened.removeFirst()
        }
        guard let next else { return }
        let asked: Asked? = state.withLock { $0.isUnread ? nil : $0.underWay[next.tag]?.asked }
        guard let asked else { return next.reply.lend { finish(next.tag, $0) } }
        next.reply.lend { wholeValues.fetch($0, asked, from: slowCalls.session, to: self, tag: next.tag) }
    }

    private func finish(_ tag: UInt64, _ reply: borrowing Reply) {
        let (taken, isUnread) = state.withLock { ($0.underWay[tag], $0.isUnread) }
        guard let request = taken else { return }
        var answer = Kv_V1_PipelineResponse.Answer()
        answer.id = request.id
        let nanoseconds = UInt64(max(0, (NIODeadline.now() - request.started).nanoseconds))
        slowCalls.note("Pipeline \(request.asked.operation.rawValue)", key: request.key, nanoseconds: nanoseconds)
        var failure: GRPCFailure?
        do throws(GRPCFailure) {
            // The client is not reading, so refuse reads instead of buffering their results.
            if isUnread, request.asked.onlyReads { throw unread }
            try request.asked.fill(&answer, reply)
            metrics.record(request.asked.operation, .ok, nanoseconds: nanoseconds)
        } catch {
            failure = error
            answer.error = error.inPipeline
            metrics.reject(error)
            metrics.record(request.asked.operation, error.outcome, nanoseconds: nanoseconds)
        }
        // The request's memory charge is released outside the lock.
        withExtendedLifetime(request) { push(answer, bytes: 64 + answer.valueBytes, ending: tag, failure: failure) }
    }

    private var unread: GRPCFailure {
        GRPCFailure(
            .resourceExhausted,
            "UNREAD",
            "unread responses exceed \(bytesMax) bytes for this pipeline or \(all.bytesMax) for all clients; read them sooner"
        )
    }

    /// Ends the request and queues its answer atomically; otherwise the writer could end the pipeline in between.
    private func push(_ answer: Kv_V1_PipelineResponse.Answer, bytes: Int, ending tag: UInt64?, failure: GRPCFailure?) {
        let writer = state.withLock { state -> Wake? in
            if let tag, let slot = state.underWay.removeValue(forKey: tag)?.readSlot {
                state.order.readEnded(tag, in: slot, failure: failure)
                if state.assembling == tag { state.assembling = nil }
            }
            guard !state.isAbandoned else { return nil }
            state.ready.append(answer)
            state.readyBytes += bytes
            let isWithin = all.add(bytes)
            if !isWithin || state.readyBytes + state.leavingBytes > bytesMax, state.failure == nil {
                state.isStopped = true
                state.isUnread = true
                state.failure = unread
            }
            return state.writer.take()
        }
        writer?()
    }

    // MARK: The writer's side

    /// Drops all answers from now on, because the call has ended.
    func abandon() {
        state.withLock { state in
            all.remove(state.readyBytes + state.leavingBytes)
            (state.ready, state.readyBytes, state.leavingBytes, state.isAbandoned) = ([], 0, 0, true)
            state.writer = nil
            state.opened = []
        }
    }

    /// Takes all available answers, or calls `wake` later if there are none.
    ///
    /// The caller must have finished sending the answers from its previous call.
    func ready(orWake wake: Wake?) -> Ready {
        let (ready, reader) = state.withLock { state -> (Ready, Wake?) in
            all.remove(state.leavingBytes)
            state.leaving = state.ready.count
            state.leavingBytes = state.readyBytes
            state.readyBytes = 0
            let taken = state.ready
            state.ready = []
            state.order.answersTaken()
            let reader = countMax - state.unanswered > 0 ? state.reader.take() : nil
            if !taken.isEmpty { return (.answers(taken), reader) }
            if state.isInputOver || state.isStopped, state.underWay.isEmpty { return (.over(state.failure), reader) }
            state.writer = wake
            return (.none, reader)
        }
        releaseWrites()
        assembleNext()
        reader?()
        return ready
    }

    private func releaseWrites() {
        let released = state.withLock { $0.order.takeReleased() }
        guard !released.isEmpty else { return }
        var batch = RequestBatch()
        for write in released {
            input.remove(write.bytes.count)
            let item = write.item
            if let refusal = write.refusal {
                finish(item.tag, .failed(refusal))
            } else {
                write.bytes.withUnsafeBytes { batch.append($0, like: item, tag: item.tag, joinsPrevious: false) }
            }
        }
        if !batch.items.isEmpty { slowCalls.session.submit(batch, to: self) }
    }
}

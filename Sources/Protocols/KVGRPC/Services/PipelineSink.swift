import KVRequests
import NIOCore
import Synchronization

/// Tracks a pipeline's requests in flight, and the answers that have not been sent yet.
///
/// At most `countMax` of these may exist in total, so the task that reads the stream must call `room(orWake:)` before
/// it submits requests. The task that writes to the stream takes all available answers together. Either task can ask to
/// be woken when it has work again. Thread-safe.
final class PipelineSink: ReplySink {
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
        var charge: ReplyCharge?
    }

    private struct State {
        var underWay: [UInt64: InFlight] = [:]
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
    private let metrics: GRPCMetrics
    private let slowCalls: SlowCalls
    private let wholeValues: WholeValues
    private let state = Mutex(State())

    init(
        countMax: Int,
        bytesMax: Int,
        of all: ByteBudget,
        _ metrics: GRPCMetrics,
        _ slowCalls: SlowCalls,
        wholeValues: WholeValues
    ) {
        self.wholeValues = wholeValues
        self.countMax = countMax
        self.bytesMax = bytesMax
        self.all = all
        self.metrics = metrics
        self.slowCalls = slowCalls
    }

    deinit { state.withLock { all.remove($0.readyBytes + $0.leavingBytes) } }

    // MARK: The reader's side

    /// Returns how many more requests may be submitted, or 0 if the caller should stop reading requests.
    ///
    /// If too many requests are unanswered, this returns nil and calls `wake` later.
    func room(orWake wake: Wake?) -> Int? {
        state.withLock { state in
            if state.isStopped { return 0 }
            let room = countMax - state.unanswered
            if room > 0 { return room }
            state.reader = wake
            return nil
        }
    }

    /// Waits for room and returns how many requests may be submitted, or 0 if reading should end.
    func room() async -> Int {
        while true {
            if let room = room(orWake: nil) { return room }
            await withCheckedContinuation { continuation in
                if room(orWake: { continuation.resume() }) != nil { continuation.resume() }
            }
        }
    }

    /// Registers requests by their tags; call this before submitting them.
    func note(_ requests: [(tag: UInt64, InFlight)]) {
        state.withLock { state in for (tag, request) in requests { state.underWay[tag] = request } }
    }

    /// Answers a request with a failure without submitting it.
    func refuse(_ id: UInt64, _ failure: GRPCFailure) {
        metrics.reject(failure)
        var answer = Kv_V1_PipelineResponse.Answer()
        answer.id = id
        answer.error = failure.inPipeline
        push(answer, bytes: 64)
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

    func demand(for tag: UInt64, bytes: Int) -> ReplyDemand {
        state.withLock { state in
            if state.isAbandoned { return .gone }
            return state.readyBytes + state.leavingBytes < Self.aheadBytesMax ? .ready : .later
        }
    }

    func keep(_ charge: ReplyCharge, for tag: UInt64) { state.withLock { $0.underWay[tag]?.charge = charge } }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        if reply.outcome == .opened, let asked = state.withLock({ $0.isUnread ? nil : $0.underWay[tag]?.asked }) {
            return wholeValues.fetch(reply, asked, from: slowCalls.session, to: self, tag: tag)
        }
        let (taken, isUnread) = state.withLock { ($0.underWay.removeValue(forKey: tag), $0.isUnread) }
        guard let request = taken else { return }
        var answer = Kv_V1_PipelineResponse.Answer()
        answer.id = request.id
        let nanoseconds = UInt64(max(0, (NIODeadline.now() - request.started).nanoseconds))
        slowCalls.note("Pipeline \(request.asked.operation.rawValue)", key: request.key, nanoseconds: nanoseconds)
        do throws(GRPCFailure) {
            // The client is not reading, so refuse reads instead of buffering their results.
            if isUnread, request.asked.onlyReads { throw unread }
            try request.asked.fill(&answer, reply)
            metrics.record(request.asked.operation, .ok, nanoseconds: nanoseconds)
        } catch {
            answer.error = error.inPipeline
            metrics.reject(error)
            metrics.record(request.asked.operation, error.outcome, nanoseconds: nanoseconds)
        }
        push(answer, bytes: 64 + answer.valueBytes)
    }

    private var unread: GRPCFailure {
        GRPCFailure(
            .resourceExhausted,
            "UNREAD",
            "unread responses exceed \(bytesMax) bytes for this pipeline or \(all.bytesMax) for all clients; read them sooner"
        )
    }

    private func push(_ answer: Kv_V1_PipelineResponse.Answer, bytes: Int) {
        let writer = state.withLock { state -> Wake? in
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
            let reader = countMax - state.unanswered > 0 ? state.reader.take() : nil
            if !taken.isEmpty { return (.answers(taken), reader) }
            if state.isInputOver || state.isStopped, state.underWay.isEmpty { return (.over(state.failure), reader) }
            state.writer = wake
            return (.none, reader)
        }
        reader?()
        return ready
    }

    /// Waits for answers and takes all available ones; returns nil at the end.
    /// - Throws: the cause of an early end, after all answers were taken.
    func answers() async throws -> [Kv_V1_PipelineResponse.Answer]? {
        while true {
            var ready = ready(orWake: nil)
            if case .none = ready {
                await withCheckedContinuation { continuation in
                    ready = self.ready { continuation.resume() }
                    if case .none = ready { return }
                    continuation.resume()
                }
            }
            switch ready {
            case .answers(let answers): return answers
            case .over(let failure?): throw failure
            case .over(nil): return nil
            case .none: continue
            }
        }
    }
}

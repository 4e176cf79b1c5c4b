import KVRequests
import NIOCore
import Synchronization

/// The requests of one pipeline that are under way, and the answers that wait to be written.
///
/// Who reads the stream takes room before it submits, so that at most `countMax` requests are unanswered or their answers unwritten; who
/// writes takes all answers that are there. Either is woken where there was nothing to do. Any thread.
final class PipelineSink: ReplySink {
    /// Called once, on any thread, when it is worth asking again.
    typealias Wake = @Sendable () -> Void

    /// What there is to be written.
    enum Ready {
        case answers([Kv_V1_PipelineResponse.Answer])
        /// Nothing now.
        case none
        /// Nothing ever again; with why, where the pipeline ends early.
        case over((any Error)?)
    }

    /// A request that was submitted.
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
        /// Answers that were taken and are not written.
        var leaving = 0
        var leavingBytes = 0
        var writer: Wake?
        var reader: Wake?
        var isInputOver = false
        var isStopped = false
        /// Whether nobody will write further answers.
        var isAbandoned = false
        /// Whether too much waits to be read.
        var isUnread = false
        var failure: (any Error)?

        var unanswered: Int { underWay.count + ready.count + leaving }
    }

    /// Large replies wait while the client has this much to read.
    private static let aheadBytesMax = 4 << 20

    private let countMax: Int
    private let bytesMax: Int
    private let all: ByteBudget
    private let metrics: GRPCMetrics
    private let slowCalls: SlowCalls
    private let state = Mutex(State())

    init(countMax: Int, bytesMax: Int, of all: ByteBudget, _ metrics: GRPCMetrics, _ slowCalls: SlowCalls) {
        self.countMax = countMax
        self.bytesMax = bytesMax
        self.all = all
        self.metrics = metrics
        self.slowCalls = slowCalls
    }

    deinit { state.withLock { all.remove($0.readyBytes + $0.leavingBytes) } }

    // MARK: The reader's side

    /// How many requests may be submitted; 0 where nothing more is to be read, nil where there is no room until `wake` is called.
    func room(orWake wake: Wake?) -> Int? {
        state.withLock { state in
            if state.isStopped { return 0 }
            let room = countMax - state.unanswered
            if room > 0 { return room }
            state.reader = wake
            return nil
        }
    }

    /// Waits until there is room; how much, or 0 where nothing more is to be read.
    func room() async -> Int {
        while true {
            if let room = room(orWake: nil) { return room }
            await withCheckedContinuation { continuation in
                if room(orWake: { continuation.resume() }) != nil { continuation.resume() }
            }
        }
    }

    /// Notes requests before they are submitted, by their tags.
    func note(_ requests: [(tag: UInt64, InFlight)]) {
        state.withLock { state in for (tag, request) in requests { state.underWay[tag] = request } }
    }

    /// A request that is refused before it is submitted.
    func refuse(_ id: UInt64, _ failure: GRPCFailure) {
        metrics.reject(failure)
        var answer = Kv_V1_PipelineResponse.Answer()
        answer.id = id
        answer.error = failure.inPipeline
        push(answer, bytes: 64)
    }

    /// The client has sent all; or what it sent cannot be read.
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

    /// Nothing more is read; what is under way is answered.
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
        let (taken, isUnread) = state.withLock { ($0.underWay.removeValue(forKey: tag), $0.isUnread) }
        guard let request = taken else { return }
        var answer = Kv_V1_PipelineResponse.Answer()
        answer.id = request.id
        let nanoseconds = UInt64(max(0, (NIODeadline.now() - request.started).nanoseconds))
        slowCalls.note("Pipeline \(request.asked.operation.rawValue)", key: request.key, nanoseconds: nanoseconds)
        do throws(GRPCFailure) {
            // What is read now would only wait behind what nobody reads.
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

    /// Takes all answers that are there, those taken before having been written; where there are none, `wake` is called when there is more.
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

    /// Waits for answers and takes all that are there; nil when the last one was taken.
    /// - Throws: why the pipeline ends early, once everything was taken.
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

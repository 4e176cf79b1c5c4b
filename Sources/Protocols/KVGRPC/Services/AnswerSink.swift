import KVAccess
import KVRequests
import Synchronization

/// Waits for the reply to one request, and converts it while its borrowed bytes are valid.
final class AnswerSink<Answer: Sendable>: ReplySink {
    private enum State {
        case idle
        case waiting(CheckedContinuation<Result<Answer, GRPCFailure>, Never>)
        case done(Result<Answer, GRPCFailure>)
        case taken
    }

    private let state = Mutex(State.idle)
    /// The memory reserved for the pending reply.
    private let charge = Mutex<ReplyCharge?>(nil)
    private let asked: Asked
    private let session: ClientSession
    private let wholeValues: WholeValues
    private let make: @Sendable (borrowing Reply, Asked) throws(GRPCFailure) -> Answer

    init(
        _ asked: Asked,
        _ session: ClientSession,
        _ wholeValues: WholeValues,
        _ make: @escaping @Sendable (borrowing Reply, Asked) throws(GRPCFailure) -> Answer
    ) {
        (self.asked, self.session, self.wholeValues) = (asked, session, wholeValues)
        self.make = make
    }

    func keep(_ charge: ReplyCharge, for tag: UInt64) { self.charge.withLock { $0 = charge } }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        if reply.outcome == .opened { return wholeValues.fetch(reply, asked, from: session, to: self, tag: tag) }
        do throws(GRPCFailure) {
            end(.success(try make(reply, asked)))
        } catch {
            end(.failure(error))
        }
    }

    /// Completes the wait; later calls do nothing.
    func end(_ result: Result<Answer, GRPCFailure>) {
        let waiter = state.withLock { state -> CheckedContinuation<Result<Answer, GRPCFailure>, Never>? in
            switch state {
            case .idle:
                state = .done(result)
                return nil
            case .waiting(let continuation):
                state = .taken
                return continuation
            case .done, .taken: return nil
            }
        }
        // Outside the lock: resuming may run the waiter.
        waiter?.resume(returning: result)
    }

    /// Waits for the answer; call this only once.
    func answer() async -> Result<Answer, GRPCFailure> {
        await withCheckedContinuation { continuation in
            let result = state.withLock { state -> Result<Answer, GRPCFailure>? in
                guard case .done(let result) = state else {
                    state = .waiting(continuation)
                    return nil
                }
                state = .taken
                return result
            }
            if let result { continuation.resume(returning: result) }
        }
    }
}

import KVBase
import KVEnvironment
package import KVRequests

extension ControllerClient {
    /// Whether an order may be sent again if the first attempt may have been applied.
    package enum Repetition {
        case harmless
        /// If the outcome is unknown, the client gets this advice instead.
        case harmful(advice: String)
    }

    /// One attempt at an order, built from the state that this node has at that moment.
    package struct Attempt {
        let payload: [UInt8]
        /// Receives the leader's answer; an error that it throws ends the order.
        let answered: @Sendable ([UInt8]) throws -> Void

        package init(_ payload: [UInt8], answered: @escaping @Sendable ([UInt8]) throws -> Void) {
            (self.payload, self.answered) = (payload, answered)
        }
    }

    /// Sends an order to the leader of group 0, and retries until the request timeout has passed.
    ///
    /// Either the last attempt's `answered` succeeds, or `failed` is called. Call this method on the home scheduler.
    package func sendToLeader(
        _ topic: PeerTopic,
        _ repetition: Repetition,
        timeoutNanoseconds: UInt64? = nil,
        until deadline: UInt64? = nil,
        attempt prepare: @escaping @Sendable () throws -> Attempt,
        failed: @escaping @Sendable (ServiceError) -> Void
    ) {
        assert(calls.home.isCurrentOrIdle)
        if let retirement = lifecycle.retirement { return failed(retirement) }
        let deadline = deadline ?? clock.monotonicNanoseconds + settings.group.requestTimeoutNanoseconds
        let attempt: Attempt
        do { attempt = try prepare() } catch {
            return failed(error as? ServiceError ?? ServiceError(.badRequest, "\(error)"))
        }
        calls.call(target(for: repetition), topic, attempt.payload, timeoutNanoseconds: timeoutNanoseconds) {
            [self] answer in
            do { try attempt.answered(answer.get()) } catch {
                let (failure, pause) = repetition.verdict(on: error)
                guard let pause, clock.monotonicNanoseconds < deadline, !lifecycle.isStopping else {
                    return failed(failure)
                }
                _ = calls.home.schedule(afterNanoseconds: pause) { [self] in
                    sendToLeader(
                        topic,
                        repetition,
                        timeoutNanoseconds: timeoutNanoseconds,
                        until: deadline,
                        attempt: prepare,
                        failed: failed
                    )
                }
            }
        }
    }

    /// Without a leader, this node asks itself, and answers with an error that explains the problem.
    private func target(for repetition: Repetition) -> NodeID {
        guard let leader = cluster.controllerLeader else { return settings.node }
        // A call that cannot be sent fails like one whose connection was lost, so its outcome would count as unknown.
        if case .harmful = repetition, !cluster.isReachable(leader) { return settings.node }
        return leader
    }
}

extension ControllerClient.Repetition {
    /// The error for the client, and the pause before another attempt; nil if there must be none.
    func verdict(on error: any Error) -> (failure: ServiceError, pauseNanoseconds: UInt64?) {
        switch self {
        case .harmless:
            let failure = error as? ServiceError ?? ServiceError(.internalError, "an unreadable answer: \(error)")
            return (failure, failure.isRetryable ? 20_000_000 : nil)
        case .harmful(let advice):
            let failure = error as? ServiceError ?? ServiceError(.unknownOutcome, "an unreadable answer: \(error)")
            switch failure.code {
            case .timeout, .unavailable: return (ServiceError(.unknownOutcome, "\(advice) (\(failure.message))"), nil)
            case .notLeader, .noLeader, .overloaded: return (failure, 50_000_000)
            default: return (failure, nil)
            }
        }
    }
}

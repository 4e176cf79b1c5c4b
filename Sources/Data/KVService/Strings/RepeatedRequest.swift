import KVRequests

/// Sends a request that is harmless to repeat, and repeats it through a change of leader or a busy moment.
struct RepeatedRequest: Sendable {
    typealias Completion = @Sendable (Result<OwnedReply, ServiceError>) -> Void

    static let patienceMilliseconds: UInt64 = 30_000
    private static let pauseMilliseconds: ClosedRange<UInt64> = 10...320

    let service: any KeyValueService
    let timer: ServiceTimer
    /// A batch of one request, with the tag 0.
    let batch: RequestBatch

    /// Calls `completion` once, on any thread; gives up early once `isWanted` returns false.
    func send(while isWanted: @escaping @Sendable () -> Bool, _ completion: @escaping Completion) {
        let deadline = timer.now() + Self.patienceMilliseconds
        send(until: deadline, pause: Self.pauseMilliseconds.lowerBound, isWanted, completion)
    }

    private func send(
        until deadline: UInt64,
        pause: UInt64,
        _ isWanted: @escaping @Sendable () -> Bool,
        _ completion: @escaping Completion
    ) {
        let sink = GatheringSink(count: 1) { results in
            guard case .failure(let error) = results[0], Self.mayPass(error), timer.now() < deadline, isWanted() else {
                return completion(results[0])
            }
            timer.after(pause) {
                send(until: deadline, pause: min(2 * pause, Self.pauseMilliseconds.upperBound), isWanted, completion)
            }
        }
        service.submit(batch, to: sink)
    }

    /// A full disk needs an operator, so the client should learn of it immediately.
    private static func mayPass(_ error: ServiceError) -> Bool {
        error.code == .unknownOutcome || (error.isRetryable && error.code != .diskFull)
    }
}

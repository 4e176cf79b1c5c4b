import KVNodeCore
import KVRequests
package import KVService
import Logging

extension Waits {
    private static let fullDiskRetryNanoseconds: UInt64 = 1_000_000_000

    /// Returns popped elements to their key, and retries for as long as that is safe.
    package func putBack(_ elements: UndeliveredElements) {
        core.home.perform { [self] in submit(elements, uncertainSince: nil) }
    }

    /// Whether an operation that started at the given time may be retried after this error.
    func mayRetry(after error: ServiceError, since began: UInt64) -> Bool { error.isPassing && mayRetry(since: began) }

    /// Shards remember claims and idempotency tokens only for a limited time, so retries stop after half of that time.
    private func mayRetry(since began: UInt64) -> Bool {
        core.lifecycle.retirement == nil
            && core.clock.monotonicNanoseconds - began <= ClaimStamp.keptMilliseconds / 2 * 1_000_000
    }

    /// `uncertainSince` is the start of the first attempt that may have taken effect; until then, no time limit applies.
    private func submit(_ elements: UndeliveredElements, uncertainSince: UInt64?) {
        let began = uncertainSince ?? core.clock.monotonicNanoseconds
        let sink = GatheringSink(count: 1) { [self] results in
            guard case .failure(let error) = results[0] else { return }
            core.home.perform { [self] in
                // A full disk takes the pop, but no push until there is room again.
                let isDiskFull = error.code == .diskFull
                guard error.isPassing || isDiskFull, mayRetry(since: began) else {
                    return core.log.warning(
                        "cannot put back an element that was popped for a blocked client; it may be lost",
                        metadata: ["error": "\(error.message)"]
                    )
                }
                let pause = isDiskFull ? Self.fullDiskRetryNanoseconds : LeaderSession.retryNanoseconds
                // The disk may stay full for longer than the token is kept, but a duplicate is better than a loss.
                let since = isDiskFull ? nil : error.code == .unknownOutcome ? began : uncertainSince
                _ = core.home.schedule(afterNanoseconds: pause) { [self] in
                    submit(elements, uncertainSince: since)
                }
            }
        }
        router.submit(elements.write, to: sink)
    }
}

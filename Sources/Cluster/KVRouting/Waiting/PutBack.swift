import KVNodeCore
import KVRequests
package import KVService
import Logging

extension Waits {
    /// Returns popped elements to their key, and retries for as long as that is safe.
    package func putBack(_ elements: UndeliveredElements) {
        core.home.perform { [self] in submit(elements, since: core.clock.monotonicNanoseconds) }
    }

    /// Whether an operation that started at the given time may be retried after this error.
    ///
    /// Shards remember claims and idempotency tokens only for a limited time, so retries stop after half of that time.
    func mayRetry(after error: ServiceError, since began: UInt64) -> Bool {
        error.isPassing && core.lifecycle.retirement == nil
            && core.clock.monotonicNanoseconds - began <= ClaimStamp.keptMilliseconds / 2 * 1_000_000
    }

    private func submit(_ elements: UndeliveredElements, since began: UInt64) {
        let sink = GatheringSink(count: 1) { [self] results in
            guard case .failure(let error) = results[0] else { return }
            core.home.perform { [self] in
                guard mayRetry(after: error, since: began) else {
                    return core.log.warning(
                        "cannot put back an element that was popped for a blocked client; it may be lost",
                        metadata: ["error": "\(error.message)"]
                    )
                }
                _ = core.home.schedule(afterNanoseconds: LeaderSession.retryNanoseconds) { [self] in
                    submit(elements, since: began)
                }
            }
        }
        router.submit(elements.write, to: sink)
    }
}

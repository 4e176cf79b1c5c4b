import KVNodeCore
import KVRequests
package import KVService
import Logging

extension Waits {
    private static let fullDiskRetryNanoseconds: UInt64 = 1_000_000_000

    /// Returns popped elements to their key, and retries for as long as the node runs.
    ///
    /// An outage may outlast the write's idempotency token, but a duplicate is better than a loss.
    package func putBack(_ elements: UndeliveredElements) { core.home.perform { [self] in submit(elements) } }

    /// Whether an operation that started at the given time may be retried after this error.
    ///
    /// Shards remember claims only for a limited time, so retries stop after half of that time.
    func mayRetry(after error: ServiceError, since began: UInt64) -> Bool {
        error.isPassing && core.lifecycle.retirement == nil
            && core.clock.monotonicNanoseconds - began <= ClaimStamp.keptMilliseconds / 2 * 1_000_000
    }

    private func submit(_ elements: UndeliveredElements) {
        let sink = GatheringSink(count: 1) { [self] results in
            guard case .failure(let error) = results[0] else { return }
            core.home.perform { [self] in
                // A full disk takes the pop, but no push until there is room again.
                let isDiskFull = error.code == .diskFull
                guard error.isPassing || isDiskFull, core.lifecycle.retirement == nil else {
                    return core.log.warning(
                        "cannot put back an element that was popped for a blocked client; it may be lost",
                        metadata: ["error": "\(error.message)"]
                    )
                }
                let pause = isDiskFull ? Self.fullDiskRetryNanoseconds : LeaderSession.retryNanoseconds
                _ = core.home.schedule(afterNanoseconds: pause) { [self] in submit(elements) }
            }
        }
        router.submit(elements.write, to: sink)
    }
}

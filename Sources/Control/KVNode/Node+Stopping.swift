import KVNodeCore
import KVReplication
import KVRouting

extension Node {
    /// How long a stopping node waits for its accepted writes to commit.
    ///
    /// Writes that take longer have an unknown outcome.
    private static let drainNanosecondsMax: UInt64 = 1_000_000_000

    private static let drainCheckNanoseconds: UInt64 = 2_000_000

    /// Refuses new requests, lets accepted writes finish, and closes the log and the tablets.
    ///
    /// `completion` is called on the home scheduler. Call `handOver` first, so that clients see no interruption.
    package func stop(completion: @escaping @Sendable () -> Void) {
        core.home.execute { [self] in
            guard core.lifecycle.shutdown.advance(to: .draining) else { return completion() }
            requests.router.failWaiting(with: core.lifecycle.stoppingError)
            requests.waits.abandonAll(because: core.lifecycle.stoppingError)
            requests.waitServer.dismissMisplacedWaiters()
            requests.changeServer.endWatches(with: core.lifecycle.stoppingError)
            drain(until: core.clock.monotonicNanoseconds + Self.drainNanosecondsMax, completion)
        }
    }

    private func drain(until deadline: UInt64, _ completion: @escaping @Sendable () -> Void) {
        let isDrained = core.groups.sorted.allSatisfy { $0.stopReason != nil || !$0.hasWritesInFlight }
        guard isDrained || core.clock.monotonicNanoseconds >= deadline else {
            _ = core.home.schedule(afterNanoseconds: Self.drainCheckNanoseconds) { [self] in
                drain(until: deadline, completion)
            }
            return
        }
        close(completion)
    }

    private func close(_ completion: @escaping @Sendable () -> Void) {
        core.lifecycle.shutdown.advance(to: .closing)
        ticks.timer?.cancel()
        for group in core.groups.sorted { group.logCommit() }
        core.host.submitWork()
        for group in core.groups.sorted { group.stop("the node is stopping") }
        requests.roundCalls.abandonAll()
        core.host.log.close { [self] error in
            if let error { core.log.error("the log was not closed cleanly", metadata: ["error": "\(error)"]) }
            closeFiles(of: core.groups.sorted[...]) { [self] in
                core.environment.background.submit { [self] in
                    core.storage.unlock()
                    core.home.execute(completion)
                }
            }
        }
    }

    /// Closes the groups' tablets and manifests, one group after the other.
    private func closeFiles(of groups: ArraySlice<GroupReplica>, _ completion: @escaping @Sendable () -> Void) {
        guard let group = groups.first else { return completion() }
        group.closeFiles { [self] in closeFiles(of: groups.dropFirst(), completion) }
    }
}

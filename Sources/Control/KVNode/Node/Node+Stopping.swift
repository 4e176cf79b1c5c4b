import KVReplication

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
        home.execute { [self] in
            guard lifecycle.shutdown.advance(to: .draining) else { return completion() }
            router.failWaiting(with: lifecycle.stoppingError)
            waits.abandonAll(because: lifecycle.stoppingError)
            waitServer.dismissMisplacedWaiters()
            changeServer.endWatches(with: lifecycle.stoppingError)
            drain(until: clock.monotonicNanoseconds + Self.drainNanosecondsMax, completion)
        }
    }

    private func drain(until deadline: UInt64, _ completion: @escaping @Sendable () -> Void) {
        let isDrained = groups.sorted.allSatisfy { $0.stopReason != nil || !$0.hasWritesInFlight }
        guard isDrained || clock.monotonicNanoseconds >= deadline else {
            _ = home.schedule(afterNanoseconds: Self.drainCheckNanoseconds) { [self] in
                drain(until: deadline, completion)
            }
            return
        }
        close(completion)
    }

    private func close(_ completion: @escaping @Sendable () -> Void) {
        lifecycle.shutdown.advance(to: .closing)
        ticks.timer?.cancel()
        for group in groups.sorted { group.logCommit() }
        host.submitWork()
        for group in groups.sorted { group.stop("the node is stopping") }
        roundCalls.abandonAll()
        host.log.close { [self] error in
            if let error { log.error("the log was not closed cleanly", metadata: ["error": "\(error)"]) }
            closeFiles(of: groups.sorted[...]) { [self] in
                environment.background.submit { [self] in
                    storage.unlock()
                    home.execute(completion)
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

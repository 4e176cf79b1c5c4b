import KVBase
import KVReplication
package import KVRequests

extension Node {
    package func stopNode(force: Bool, completion: @escaping @Sendable (ServiceError?) -> Void) {
        onHome { [self] in
            guard let onStopRequested else {
                return completion(ServiceError(.unavailable, "this process does not support remote stop requests"))
            }
            shutdown.stopRequested()
            // No majority depends on a removed or superseded node.
            guard !force, !isRemoved, !participation.isSuperseded else {
                completion(nil)
                return onStopRequested()
            }
            callRoll { [self] silent in
                quorumLoss(without: settings.node, isRemoval: false, silent: silent) == nil
            } then: { [self] silent in
                if let reason = quorumLoss(without: settings.node, isRemoval: false, silent: silent) {
                    shutdown.stopRefused()
                    return completion(
                        ServiceError(.conflict, "\(reason); use --force (over HTTP, \"force\": true) to stop it anyway")
                    )
                }
                completion(nil)
                onStopRequested()
            }
        }
    }

    /// How long accepted writes may take to commit before the node stops and leaves their outcome unknown.
    private static let drainNanosecondsMax: UInt64 = 1_000_000_000
    private static let drainCheckNanoseconds: UInt64 = 2_000_000

    /// Stops taking requests, lets the writes that were taken finish, and closes log and tablets.
    ///
    /// `completion` is called on the home scheduler when all is closed. Call `handOver` before, so that clients notice nothing.
    package func stop(completion: @escaping @Sendable () -> Void) {
        home.execute { [self] in
            guard shutdown.advance(to: .draining) else { return completion() }
            for cause in ParkedRequests.Cause.allCases {
                for request in parked.takeAll(cause) { request.origin.fail(stoppingError) }
            }
            for (batch, sink, _) in exchange(&gate.waiting, with: []) {
                for item in batch.items { sink.complete(item.tag, .failed(stoppingError)) }
            }
            for client in blockedClients { client.abandon(because: stoppingError) }
            dismissMisplacedWaiters()
            endWatches(with: stoppingError)
            drain(until: clock.monotonicNanoseconds + Self.drainNanosecondsMax, completion)
        }
    }

    private func drain(until deadline: UInt64, _ completion: @escaping @Sendable () -> Void) {
        let isDrained = sortedGroups.allSatisfy { $0.stopReason != nil || !$0.hasWritesInFlight }
        guard isDrained || clock.monotonicNanoseconds >= deadline else {
            _ = home.schedule(afterNanoseconds: Self.drainCheckNanoseconds) { [self] in
                drain(until: deadline, completion)
            }
            return
        }
        close(completion)
    }

    private func close(_ completion: @escaping @Sendable () -> Void) {
        shutdown.advance(to: .closing)
        ticks.timer?.cancel()
        for group in sortedGroups { group.logCommit() }
        host.submitWork()
        for group in sortedGroups { group.stop("the node is stopping") }
        host.log.close { [self] error in
            if let error { log.error("the log was not closed cleanly", metadata: ["error": "\(error)"]) }
            closeFiles(of: sortedGroups[...]) { [self] in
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

    var isRetired: Bool { isStopping || participation.isRetired }

    /// Why this node no longer serves requests; nil while it does.
    var retirement: ServiceError? {
        guard isRetired else { return nil }
        if isStopping { return stoppingError }
        if participation.isSuperseded {
            return ServiceError(
                .unavailable,
                "node \(settings.node) was superseded by a recovered cluster; use a node of that cluster"
            )
        }
        if isCopy {
            return ServiceError(
                .unavailable,
                "this process is a copy of node \(settings.node) and serves no requests; use another node"
            )
        }
        return ServiceError(.unavailable, "node \(settings.node) was removed from the cluster; use another node")
    }

    var stoppingError: ServiceError {
        ServiceError(.unavailable, "node \(settings.node) is stopping; use another node")
    }
}

import KVBase
import KVRaft
package import KVRequests

// Read barriers, for reads of several keys. A follower gets the read index from the leader, waits until it has applied
// that index, and then reads its own tablets.

/// Callers that wait until this replica has applied all entries committed before their call.
struct Barriers {
    private struct Waiting {
        let deadline: UInt64
        let completion: @Sendable (ServiceError?) -> Void
    }

    private var asked: [UInt64: Waiting] = [:]
    private var confirmed: [(index: LogIndex, waiting: Waiting)] = []

    var count: Int { asked.count + confirmed.count }

    mutating func add(_ context: UInt64, deadline: UInt64, _ completion: @escaping @Sendable (ServiceError?) -> Void) {
        asked[context] = Waiting(deadline: deadline, completion: completion)
    }

    /// Sets the index that a barrier waits for; returns false if `context` is not a barrier's.
    mutating func confirm(_ context: UInt64, at index: LogIndex) -> Bool {
        guard let waiting = asked.removeValue(forKey: context) else { return false }
        confirmed.append((index, waiting))
        return true
    }

    /// Fails a barrier; returns false if `context` is not a barrier's.
    mutating func fail(_ context: UInt64, _ error: ServiceError) -> Bool {
        guard let waiting = asked.removeValue(forKey: context) else { return false }
        waiting.completion(error)
        return true
    }

    mutating func pass(applied: LogIndex) {
        guard !confirmed.isEmpty else { return }
        let ready = confirmed.filter { $0.index <= applied }
        confirmed.removeAll { $0.index <= applied }
        for (_, waiting) in ready { waiting.completion(nil) }
    }

    mutating func failAll(_ error: ServiceError) {
        let all = asked.keys.ordered().compactMap { asked[$0] } + confirmed.map(\.waiting)
        asked = [:]
        confirmed = []
        for waiting in all { waiting.completion(error) }
    }

    mutating func expire(at now: UInt64, _ error: ServiceError) {
        for context in asked.keys.ordered() where (asked[context]?.deadline ?? 0) <= now { _ = fail(context, error) }
        let late = confirmed.filter { $0.waiting.deadline <= now }
        confirmed.removeAll { $0.waiting.deadline <= now }
        for (_, waiting) in late { waiting.completion(error) }
    }
}

extension GroupReplica {
    /// Waits until this replica, leader or not, has applied all entries committed before the call.
    ///
    /// `completion` runs on the home scheduler, with an error if the wait failed.
    package func barrier(_ completion: @escaping @Sendable (ServiceError?) -> Void) {
        if let stopReason {
            completion(stoppedError(stopReason))
            return
        }
        if let quarantineError { return completion(quarantineError) }
        if let stuckFollowerError { return completion(stuckFollowerError) }
        if mayBeReplaced { return completion(mayBeReplacedError) }
        guard barriers.count < settings.barriersMax else {
            completion(
                ServiceError(.overloaded, "\(barriers.count) scans are already waiting; try again, or reduce the load")
            )
            return
        }
        let context = reads.makeContext()
        catchUp()
        do {
            try core.readIndex(context: context)
            barriers.add(
                context,
                deadline: host.clock.monotonicNanoseconds + settings.requestTimeoutNanoseconds,
                completion
            )
        } catch {
            completion(ServiceError(.noLeader, "group \(id) has no leader known to this node; try again"))
        }
        askForTurn()
    }
}

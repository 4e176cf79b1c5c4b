import DequeModule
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
    private var confirmed = ApplyWaiters<Waiting>()
    /// No barrier has an earlier deadline.
    private var deadlineMin = UInt64.max

    var count: Int { asked.count + confirmed.all.count }

    mutating func add(_ context: UInt64, deadline: UInt64, _ completion: @escaping @Sendable (ServiceError?) -> Void) {
        asked[context] = Waiting(deadline: deadline, completion: completion)
        deadlineMin = min(deadlineMin, deadline)
    }

    /// Sets the index that a barrier waits for; returns false if `context` is not a barrier's.
    mutating func confirm(_ context: UInt64, at index: LogIndex) -> Bool {
        guard let waiting = asked.removeValue(forKey: context) else { return false }
        confirmed.add(waiting, at: index)
        return true
    }

    /// Fails a barrier; returns false if `context` is not a barrier's.
    mutating func fail(_ context: UInt64, _ error: ServiceError) -> Bool {
        guard let waiting = asked.removeValue(forKey: context) else { return false }
        waiting.completion(error)
        return true
    }

    mutating func pass(applied: LogIndex) {
        while let waiting = confirmed.takeReady(applied: applied) { waiting.completion(nil) }
    }

    mutating func failAll(_ error: ServiceError) {
        let all = asked.keys.ordered().compactMap { asked[$0] } + confirmed.take { _ in true }
        asked = [:]
        for waiting in all { waiting.completion(error) }
    }

    mutating func expire(at now: UInt64, _ error: ServiceError) {
        guard deadlineMin <= now else { return }
        for context in asked.filter({ $0.value.deadline <= now }).keys.ordered() { _ = fail(context, error) }
        for waiting in confirmed.take(where: { $0.deadline <= now }) { waiting.completion(error) }
        deadlineMin = asked.values.reduce(.max) { min($0, $1.deadline) }
        for waiter in confirmed.all { deadlineMin = min(deadlineMin, waiter.read.deadline) }
    }
}

extension GroupReplica {
    /// Waits until this replica, leader or not, has applied all entries committed before the call.
    ///
    /// `completion` runs on the home scheduler, with an error if the wait failed.
    package func barrier(_ completion: @escaping @Sendable (ServiceError?) -> Void) {
        if let outageError { return completion(outageError) }
        if let stuckFollowerError { return completion(stuckFollowerError) }
        if mayBeReplaced { return completion(mayBeReplacedError) }
        guard barriers.count < settings.barriersMax else {
            completion(
                ServiceError(.overloaded, "\(barriers.count) scans are already waiting; try again, or reduce the load")
            )
            return
        }
        let context = reads.makeContext()
        do {
            try requestReadIndex(context)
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

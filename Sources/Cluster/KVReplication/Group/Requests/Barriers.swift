import DequeModule
import KVBase
import KVRequests
import KVShard

/// Callers that wait until this replica has applied all entries committed before their call.
///
/// A listing ignores locks, so it could find a pipeline's later write in one shard, and then miss the earlier write in
/// another. Its barrier therefore also waits for the sequences whose locks it finds, but not for later ones.
struct Barriers {
    private struct Waiting {
        let deadline: UInt64
        let isForListing: Bool
        let completion: @Sendable (ServiceError?) -> Void
    }

    private static let stillLocked = ServiceError(
        .timeout,
        "a pipeline across groups still locks some of the keys; try again, and check 'kvctl status' if this lasts"
    )

    private var asked: [UInt64: Waiting] = [:]
    private var confirmed = ApplyWaiters<Waiting>()
    /// The listings whose index is applied, each with the last round that it must wait for.
    private var behindLocks: [(round: RoundID, waiting: Waiting)] = []
    /// No barrier has an earlier deadline.
    private var deadlineMin = UInt64.max

    var count: Int { asked.count + confirmed.all.count + behindLocks.count }

    mutating func add(
        _ context: UInt64,
        deadline: UInt64,
        isForListing: Bool = false,
        _ completion: @escaping @Sendable (ServiceError?) -> Void
    ) {
        asked[context] = Waiting(deadline: deadline, isForListing: isForListing, completion: completion)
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

    /// Ends the waits that are over; `sequences` returns the rounds with a sequence that hold one of the group's shards.
    mutating func pass(applied: LogIndex, sequences: () -> [RoundID] = { [] }) {
        if !behindLocks.isEmpty {
            let held = sequences()
            for waiting in takeListings(where: { round, _ in held.allSatisfy { $0 > round } }) {
                waiting.completion(nil)
            }
        }
        while let waiting = confirmed.takeReady(applied: applied) {
            if waiting.isForListing, let round = sequences().max() {
                behindLocks.append((round, waiting))
            } else {
                waiting.completion(nil)
            }
        }
    }

    mutating func failAll(_ error: ServiceError) {
        var all = asked.keys.ordered().compactMap { asked[$0] }
        all += confirmed.take { _ in true }
        all += takeListings { _, _ in true }
        asked = [:]
        for waiting in all { waiting.completion(error) }
    }

    mutating func expire(at now: UInt64, _ error: ServiceError) {
        guard deadlineMin <= now else { return }
        for context in asked.filter({ $0.value.deadline <= now }).keys.ordered() { _ = fail(context, error) }
        for waiting in confirmed.take(where: { $0.deadline <= now }) { waiting.completion(error) }
        for waiting in takeListings(where: { $1.deadline <= now }) { waiting.completion(Self.stillLocked) }
        deadlineMin = asked.values.reduce(.max) { min($0, $1.deadline) }
        for waiter in confirmed.all { deadlineMin = min(deadlineMin, waiter.read.deadline) }
        for listing in behindLocks { deadlineMin = min(deadlineMin, listing.waiting.deadline) }
    }

    private mutating func takeListings(where isTaken: (RoundID, Waiting) -> Bool) -> [Waiting] {
        let taken = behindLocks.filter { isTaken($0.round, $0.waiting) }
        behindLocks.removeAll { isTaken($0.round, $0.waiting) }
        return taken.map(\.waiting)
    }
}

import DequeModule
import KVBase
import KVRequests

/// Records when each of a leader's entries passes each stage, from proposal to reply.
///
/// The clock is read once per entry and stage, never per request: a request's arrival is its deadline minus the
/// timeout. If too many entries are pending, the oldest are forgotten.
struct EntryClock {
    private struct Times {
        let index: LogIndex
        let term: Term
        let requests: Int
        let arrived: UInt64
        let proposed: UInt64
        var began: UInt64 = 0
        var synced: UInt64 = 0
        var committed: UInt64 = 0
    }

    private var open: Deque<Times> = []
    private static let openMax = 4_096
    /// The longest lock wait among the writes that were released since the last proposal.
    private var released: LockWait?
    /// For each entry that is being timed, the longest lock wait among its writes, if any write waited.
    private var lockWaits: Deque<(index: LogIndex, term: Term, wait: LockWait)> = []
    private static let lockWaitsMax = 16

    /// Records the lock wait of a write that has left the lock queue and will join the next entry.
    mutating func release(_ wait: LockWait) {
        if wait.nanoseconds > released?.nanoseconds ?? 0 { released = wait }
    }

    /// Attaches the lock wait in `released` to a proposed entry, and returns the origin of the write that waited.
    ///
    /// Returns nil if there is no such write, or if the entry does not contain it.
    mutating func assignLockWait(to index: LogIndex, _ term: Term, holding origins: some Sequence<Origin>) -> Origin? {
        guard let wait = released.take() else { return nil }
        let own = wait.request.origin
        guard origins.contains(where: { $0.deadline == own.deadline && $0.tag == own.tag }) else { return nil }
        while let last = lockWaits.last, last.index >= index { lockWaits.removeLast() }
        if lockWaits.count == Self.lockWaitsMax { lockWaits.removeFirst() }
        lockWaits.append((index, term, wait))
        return own
    }

    /// Removes and returns the lock wait of an applied entry.
    mutating func takeLockWait(_ index: LogIndex, _ term: Term) -> LockWait? {
        while let first = lockWaits.first, first.index <= index {
            lockWaits.removeFirst()
            if first.index == index, first.term == term { return first.wait }
        }
        return nil
    }

    /// Starts timing a proposed entry.
    mutating func propose(_ index: LogIndex, _ term: Term, requests: Int, arrived: UInt64, now: UInt64) {
        while let last = open.last, last.index >= index { open.removeLast() }
        if open.count == Self.openMax { open.removeFirst() }
        open.append(Times(index: index, term: term, requests: requests, arrived: min(arrived, now), proposed: now))
    }

    /// Records the start and end of the log write that made the entries through `index` durable.
    mutating func sync(through index: LogIndex, began: UInt64, ended: UInt64) {
        for position in firstPosition(where: { $0.synced == 0 })..<open.count {
            guard open[position].index <= index else { return }
            open[position].began = began
            open[position].synced = ended
        }
    }

    /// Records the time at which the entries through `index` were committed, just before they are applied.
    mutating func commit(through index: LogIndex, now: UInt64) {
        for position in firstPosition(where: { $0.committed == 0 })..<open.count {
            guard open[position].index <= index else { return }
            open[position].committed = now
        }
    }

    /// Finds the first entry that awaits a stage by bisection, because thousands may wait for a later stage.
    @inline(__always)
    private func firstPosition(where awaitsStage: (Times) -> Bool) -> Int {
        var (low, high) = (0, open.count)
        while low < high {
            let middle = (low + high) / 2
            if awaitsStage(open[middle]) { high = middle } else { low = middle + 1 }
        }
        return low
    }

    /// Whether any entry through `index` is being timed.
    func isOpen(_ index: LogIndex) -> Bool { open.first.map { $0.index <= index } ?? false }

    /// Finishes timing an applied entry; returns the duration of each stage if this leader proposed the entry.
    mutating func apply(
        _ index: LogIndex,
        _ term: Term,
        now: UInt64
    ) -> (stages: SlowRequestRecord.Stages, requests: Int)? {
        while let first = open.first, first.index <= index {
            open.removeFirst()
            guard first.index == index, first.term == term else { continue }
            // The timestamps were taken on two threads and may be out of order. Clamp them, so that no duration is
            // negative.
            let began = max(first.began, first.proposed)
            let synced = max(first.synced, began)
            let committed = max(first.committed, synced)
            var stages = SlowRequestRecord.Stages()
            stages.queue = first.proposed - first.arrived
            stages.propose = began - first.proposed
            stages.sync = synced - began
            stages.replicate = committed - synced
            stages.apply = max(now, committed) - committed
            return (stages, first.requests)
        }
        return nil
    }
}

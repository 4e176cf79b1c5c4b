import KVBase
import KVPlacement

/// Collects the reports of all members, one poll at a time.
///
/// A caller that arrives during a poll waits for the next one, so its reports are never older than its request.
struct ReportPolls {
    typealias Waiter = @Sendable () -> Void

    /// Reports older than this are ignored, including the failures that they showed.
    private static let lifeNanoseconds: UInt64 = 15_000_000_000
    private static let waitersMax = 1_024

    private var latest = Observations()
    private var endedAt: UInt64 = 0
    /// The callers of the running poll; empty if no poll is running.
    private var waiting: [Waiter] = []
    private var queued: [Waiter] = []

    func observations(now: UInt64) -> Observations { now - endedAt < Self.lifeNanoseconds ? latest : Observations() }

    mutating func forget() { latest = Observations() }

    /// Queues a caller for the next poll; returns false if too many wait already.
    mutating func enqueue(_ waiter: @escaping Waiter) -> Bool {
        guard queued.count < Self.waitersMax else { return false }
        queued.append(waiter)
        return true
    }

    /// Starts a poll if a caller is waiting and no poll is running.
    ///
    /// If the result is true, ask the members and call `end`.
    mutating func begin() -> Bool {
        guard waiting.isEmpty, !queued.isEmpty else { return false }
        (waiting, queued) = (queued, [])
        return true
    }

    /// Records the reports of the members that answered, and returns the poll's callers.
    mutating func end(
        with reports: [NodeID: NodeReport],
        asked: [NodeID],
        standby: [NodeID] = [],
        ranges: ShardRanges?,
        now: UInt64
    ) -> [Waiter] {
        latest = observations(now: now)
        latest.note(reports, members: asked, standby: standby, ranges: ranges, now: now)
        endedAt = now
        defer { waiting = [] }
        return waiting
    }
}

import KVBase
import KVPlacement

/// Collects the reports of all members, one round at a time.
///
/// A caller that arrives during a round waits for the next one, so its reports are never older than its request.
struct ReportRounds {
    typealias Waiter = @Sendable () -> Void

    /// Reports older than this are ignored, including the failures that they showed.
    private static let lifeNanoseconds: UInt64 = 15_000_000_000
    private static let waitersMax = 1_024

    private var latest = Observations()
    private var endedAt: UInt64 = 0
    private var members: [NodeID] = []
    private var answers: [NodeID: NodeReport] = [:]
    private var missingCount = 0
    private var waiting: [Waiter] = []
    private var queued: [Waiter] = []

    func observations(now: UInt64) -> Observations { now - endedAt < Self.lifeNanoseconds ? latest : Observations() }

    mutating func forget() { latest = Observations() }

    /// Queues a caller for the next round; returns false if too many wait already.
    mutating func enqueue(_ waiter: @escaping Waiter) -> Bool {
        guard queued.count < Self.waitersMax else { return false }
        queued.append(waiter)
        return true
    }

    /// Starts a round if a caller is waiting and no round is running.
    ///
    /// If the result is true, call `take` once for each member.
    mutating func begin(asking members: [NodeID]) -> Bool {
        guard missingCount == 0, !queued.isEmpty else { return false }
        (self.members, missingCount, answers) = (members, members.count, [:])
        (waiting, queued) = (queued, [])
        return true
    }

    /// Records a member's report, which is nil if the member did not answer.
    ///
    /// If this completes the round, returns the waiting callers.
    mutating func take(_ report: NodeReport?, from node: NodeID, ranges: ShardRanges?, now: UInt64) -> [Waiter]? {
        answers[node] = report
        missingCount -= 1
        guard missingCount == 0 else { return nil }
        latest = observations(now: now)
        latest.note(answers, members: members, ranges: ranges, now: now)
        endedAt = now
        defer { waiting = [] }
        return waiting
    }
}

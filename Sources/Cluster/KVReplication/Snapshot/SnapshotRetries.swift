/// Decides when to retry a failed snapshot to a follower, and when to raise an alarm.
///
/// - A transfer is aborted if the log grows past its limit, and `SnapshotStages` cannot make up for that. The receiver
///   keeps its tables, so each attempt should have less to send. If it does, the retry is prompt; otherwise it is delayed and an alarm is raised.
/// - The first refusal is retried immediately. Further refusals cause a backoff and an alarm, since each attempt costs
///   a flush.
/// - A transient problem, such as a group that cannot be checkpointed yet, raises an alarm only if it persists.
struct SnapshotRetries {
    enum Setback: Equatable {
        /// The snapshot could not be created, or the receiver refused it.
        case refused(String)
        /// The log retained for the transfer exceeded its limit, with `bytesLeft` still to send.
        case outgrown(bytesLeft: UInt64, String)
        /// The transfer cannot start yet.
        case postponed(String)
        /// One of this leader's SSTables is damaged.
        case damaged(String)
    }

    /// The earliest time for the next attempt, in monotonic nanoseconds.
    private(set) var restsUntil: UInt64 = 0
    private(set) var reason = ""
    /// Whether the problem is unlikely to clear soon by itself.
    private(set) var isAlarming = false
    private var notedAt: UInt64 = 0
    private var refusals = 0
    private var bytesLeftMin: UInt64?
    private var postponedSince: UInt64?

    /// The longest backoff after a failed transfer.
    static let restNanosecondsMax: UInt64 = 60_000_000_000
    private static let firstRestNanoseconds: UInt64 = 2_000_000_000
    /// The delay before a retry after a transient problem.
    private static let pauseNanoseconds: UInt64 = 1_000_000_000
    /// How long a transfer may be postponed before an alarm is raised.
    private static let patienceNanoseconds: UInt64 = 30_000_000_000

    /// Records a failure; returns whether to report it to the operator.
    mutating func note(_ setback: Setback, now: UInt64) -> Bool {
        var rest: UInt64 = 0
        notedAt = now
        if case .postponed = setback {} else { postponedSince = nil }
        switch setback {
        case .refused(let text):
            reason = text
            refusals += 1
            guard refusals > 1 else { return false }
            rest = min(Self.restNanosecondsMax, Self.firstRestNanoseconds << min(refusals - 2, 10))
            isAlarming = true
        case .outgrown(let bytesLeft, let text):
            reason = text
            // Each attempt must reduce the remaining bytes by at least 10%, or the retries might never finish.
            let isNearer = bytesLeftMin.map { bytesLeft < $0 - $0 / 10 } ?? true
            bytesLeftMin = min(bytesLeft, bytesLeftMin ?? .max)
            isAlarming = !isNearer
            rest = isNearer ? Self.pauseNanoseconds : Self.restNanosecondsMax
        case .postponed(let text):
            if !isAlarming { reason = text }
            rest = Self.pauseNanoseconds
            let since = postponedSince ?? now
            postponedSince = since
            guard !isAlarming, now >= since + Self.patienceNanoseconds else {
                restsUntil = max(restsUntil, now + rest)
                return false
            }
            isAlarming = true
        case .damaged(let text):
            reason = text
            rest = Self.restNanosecondsMax
            isAlarming = true
        }
        restsUntil = now + rest
        return isAlarming
    }

    mutating func begin() { postponedSince = nil }

    /// Whether the last failure is so old that the follower presumably no longer needs a snapshot.
    func isForgotten(now: UInt64) -> Bool { !isAlarming && now > notedAt + 2 * Self.restNanosecondsMax }
}

/// When a follower that did not get its snapshot is sent the next, and what people hear of it meanwhile.
///
/// 1. A transfer that ended since the log behind it grew is followed by the next one at once, as long as each has clearly less to send than the
///    one before: the receiver keeps its tables. Where that ends, the next one waits, and there is an alarm.
/// 2. The first refusal is followed by another try at once, the next ones by growing waits and an alarm: each costs a flush.
/// 3. What passes by itself, such as a group without a state to copy, raises an alarm once it has lasted.
struct SnapshotRetries {
    /// What ended a transfer, or kept one from beginning.
    enum Setback: Equatable {
        /// The receiver refused it, or it could not be made here.
        case refused(String)
        /// The log behind it grew past its bound, with so many bytes still to come.
        case outgrown(bytesLeft: UInt64, String)
        /// It cannot begin now.
        case postponed(String)
        /// A table of this leader is damaged.
        case damaged(String)
    }

    /// Until when no snapshot is sent there.
    private(set) var restsUntil: UInt64 = 0
    /// What went wrong last.
    private(set) var reason = ""
    /// Whether it goes on by itself no longer, or not soon.
    private(set) var isAlarming = false
    private var notedAt: UInt64 = 0
    private var refusals = 0
    private var bytesLeftMin: UInt64?
    private var postponedSince: UInt64?

    /// So long nothing is sent after a transfer in vain, at most.
    static let restNanosecondsMax: UInt64 = 60_000_000_000
    private static let firstRestNanoseconds: UInt64 = 2_000_000_000
    /// So long the log has to come back under its bound, or a group to have a state to copy, before it is looked at again.
    private static let pauseNanoseconds: UInt64 = 1_000_000_000
    /// So long that may take before people hear of it.
    private static let patienceNanoseconds: UInt64 = 30_000_000_000

    /// Takes note of a setback; returns whether people are to hear of it.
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
            // A tenth less each time, or it would take for ever.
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

    /// A transfer begins.
    mutating func begin() { postponedSince = nil }

    /// Whether the follower needs no snapshot any more, as it seems: none was tried since.
    func isForgotten(now: UInt64) -> Bool { !isAlarming && now > notedAt + 2 * Self.restNanosecondsMax }
}

import KVBase
import KVRequests

/// One shard's logged time and the expiry times of its rows, as far as a round knows them.
///
/// Times are in milliseconds since 1970. Unless stated otherwise, they are real times, not logged times.
struct ShardClock {
    /// How far a group's clock may be from the coordinator's, and still share the round's time.
    ///
    /// A round may have to wait for the slowest clock, and a fast one shortens the lives of all keys that it sees.
    private static let skewMillisecondsMax: UInt64 = 250

    /// Whether the shard shares the round's time; false before its first lock.
    private(set) var isOnTime = false
    /// The time at which the shard last locked further slots; their keys may have expired by then.
    private(set) var lockedAt: UInt64 = 0
    /// The latest time that the shard is known to have logged.
    private(set) var reached: UInt64 = 0
    private(set) var millisecondsAhead: UInt64 = 0
    /// For each fetched key that expires, the logged times at which it or one of its fields may do so.
    private var expiries: [ClosedRange<UInt64>] = []

    /// Notes the answer to a logged step; `span` is the coordinator's time from asking until the answer.
    mutating func note(_ stamp: Grant.Stamp, during span: ClosedRange<UInt64>, locksSlots: Bool) {
        (reached, millisecondsAhead) = (stamp.time - min(stamp.time, stamp.millisecondsAhead), stamp.millisecondsAhead)
        if locksSlots { lockedAt = reached }
        let nearest = min(max(reached, span.lowerBound), span.upperBound)
        isOnTime = max(reached, nearest) - min(reached, nearest) <= Self.skewMillisecondsMax
    }

    mutating func note(keyRow row: UnsafeRawBufferPointer) {
        // A damaged row fails the command that reads it.
        guard let stored = try? StoredValue(row) else { return }
        if stored.expiresAt != 0 { expiries.append(stored.expiresAt...stored.expiresAt) }
        let (first, last) = (stored.kind.firstFieldExpiry, stored.kind.lastFieldExpiry)
        if first != 0 { expiries.append(first...(last < first ? .max : last)) }
    }

    /// Whether the fetched keys may look different at `end` than at `start`.
    func hasExpiry(after start: UInt64, through end: UInt64) -> Bool {
        start < end
            && expiries.contains {
                $0.upperBound > start + millisecondsAhead && $0.lowerBound <= end + millisecondsAhead
            }
    }
}

import KVBase

/// Decides by time whether a distant learner is close enough to its leader to be promoted.
///
/// A limit on the number of entries cannot decide that. Under load, a round trip between two sites alone keeps hundreds
/// of entries in flight.
struct CatchUpMarks {
    /// How long the commits of a group may have to wait for a replica that was just promoted.
    private static let lagNanosecondsMax: UInt64 = 500_000_000

    private var marks: [GroupID: (index: LogIndex, at: UInt64)] = [:]

    /// Returns an index that was the end of the leader's log a moment ago; a replica that holds it has caught up.
    mutating func recentEnd(of group: GroupID, lastIndex: LogIndex, now: UInt64) -> LogIndex {
        if let mark = marks[group], now - mark.at <= Self.lagNanosecondsMax { return mark.index }
        marks = marks.filter { now - $0.value.at <= Self.lagNanosecondsMax }
        marks[group] = (lastIndex, now)
        return lastIndex
    }
}

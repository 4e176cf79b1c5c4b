import KVBase

/// A period in which a node suspends its election timeouts, because its peers are applying a large write.
///
/// A node inserts such a write into the memtable in one step, and sends no heartbeats for any group in that time.
struct ElectionGrace {
    private static let nanosecondsPerByte: UInt64 = 40
    private static let nanosecondsMax: UInt64 = 10_000_000_000

    private var end: UInt64?
    /// For each group, the index of the last entry that suspended elections.
    ///
    /// An entry can do so only once, so that retrying it cannot prevent elections forever.
    private var granted: [GroupID: LogIndex] = [:]

    mutating func grant(bytes: UInt64, for index: LogIndex, of group: GroupID, now: UInt64) {
        guard granted.updateValue(index, forKey: group) != index else { return }
        let span = min(bytes, Self.nanosecondsMax / Self.nanosecondsPerByte) * Self.nanosecondsPerByte
        end = max(end ?? 0, now + span)
    }

    /// Extends the grace period beyond `now` by twice the time elapsed since `start`.
    ///
    /// Returns false if the period has reached its maximum duration.
    mutating func extend(since start: UInt64, now: UInt64) -> Bool {
        let (wanted, latest) = (now + 2 * (now - start), start + Self.nanosecondsMax)
        end = max(end ?? 0, min(wanted, latest))
        return wanted < latest
    }

    func lasts(at now: @autoclosure () -> UInt64) -> Bool { end.map { now() < $0 } ?? false }
}

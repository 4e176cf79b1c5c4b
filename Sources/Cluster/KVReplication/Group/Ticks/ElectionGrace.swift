import KVBase

/// A period in which a node suspends its election timeouts, because its peers are storing a large write.
///
/// Such a write enters a memtable in one step, during which a node sends nothing for any of its groups.
struct ElectionGrace {
    private static let nanosecondsPerByte: UInt64 = 40
    private static let nanosecondsMax: UInt64 = 10_000_000_000

    private var end: UInt64?
    /// The last index granted in each group, so that retrying one entry cannot prevent elections forever.
    private var granted: [GroupID: LogIndex] = [:]

    mutating func grant(bytes: UInt64, for index: LogIndex, of group: GroupID, now: UInt64) {
        guard granted.updateValue(index, forKey: group) != index else { return }
        let span = min(bytes, Self.nanosecondsMax / Self.nanosecondsPerByte) * Self.nanosecondsPerByte
        end = max(end ?? 0, now + span)
    }

    /// Extends the grace by twice the time since `start`; returns false once it has reached its limit.
    mutating func extend(since start: UInt64, now: UInt64) -> Bool {
        let (wanted, latest) = (now + 2 * (now - start), start + Self.nanosecondsMax)
        end = max(end ?? 0, min(wanted, latest))
        return wanted < latest
    }

    func lasts(at now: @autoclosure () -> UInt64) -> Bool { end.map { now() < $0 } ?? false }
}

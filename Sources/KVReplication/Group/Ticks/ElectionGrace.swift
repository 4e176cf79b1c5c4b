import KVBase

/// The time in which a node does not take silence for a failure, because its peers are storing a large write.
///
/// Such a write enters a memtable in one step, during which a node sends nothing for any of its groups.
struct ElectionGrace {
    private static let nanosecondsPerByte: UInt64 = 40
    private static let nanosecondsMax: UInt64 = 10_000_000_000

    private var end: UInt64?
    /// An entry that is tried again and again must not prevent elections for good.
    private var granted: [GroupID: LogIndex] = [:]

    mutating func grant(bytes: UInt64, for index: LogIndex, of group: GroupID, now: UInt64) {
        guard granted.updateValue(index, forKey: group) != index else { return }
        let span = min(bytes, Self.nanosecondsMax / Self.nanosecondsPerByte) * Self.nanosecondsPerByte
        end = max(end ?? 0, now + span)
    }

    func lasts(at now: @autoclosure () -> UInt64) -> Bool { end.map { now() < $0 } ?? false }
}

import KVBase
import KVLog

/// Tracks the log's segments, and which groups still need (pin) each segment.
///
/// The oldest segment may be dropped once every group has truncated its entries in that segment. In addition, the first
/// record of the next segment must be durable. Entries that were overwritten do not pin a segment.
struct NodeLogSegments {
    struct Segment: Equatable {
        let number: UInt32
        let start: UInt64
        /// When the segment was started, in monotonic nanoseconds; 0 if that was before the last restart.
        var begunAt: UInt64 = 0
        /// The segment's size in bytes; 0 if it was started before the last restart.
        var capacity: UInt64 = 0
        /// The last index in this segment for each group that has entries in it.
        var lastIndexes: [GroupID: LogIndex] = [:]
    }

    /// The segments, oldest first; the last segment is the one being written.
    private(set) var segments: [Segment] = []
    /// The log position just after the last byte that is known to be written.
    private(set) var end: UInt64 = 0
    /// The number of the newest segment whose first record is durable.
    ///
    /// That record holds the state of all groups, so only earlier segments may be dropped.
    private(set) var openedThrough: UInt32 = 0

    var bytes: UInt64 { end - (segments.first?.start ?? end) }

    /// The bytes written to the current segment.
    var bytesInNewest: UInt64 { end - (segments.last?.start ?? end) }

    /// Replaces the list with the segments found on disk, including empty segments; keeps their known `lastIndexes`.
    mutating func adopt(_ contents: LogContents) {
        let noted = Dictionary(uniqueKeysWithValues: segments.map { ($0.number, $0.lastIndexes) })
        segments = contents.segments.map {
            Segment(number: $0.number, start: $0.start, lastIndexes: noted[$0.number] ?? [:])
        }
        end = contents.end
        openedThrough = segments.last?.number ?? 0
    }

    /// The free bytes in the current segment.
    var bytesLeftInNewest: UInt64 {
        let capacity = segments.last?.capacity ?? 0
        return capacity - min(capacity, bytesInNewest)
    }

    /// The number of segments smaller than `segmentBytes`, which were created on a full disk.
    func smallCount(_ segmentBytes: UInt64) -> Int {
        segments.count { $0.capacity > 0 && $0.capacity < segmentBytes }
    }

    mutating func begin(_ number: UInt32, start: UInt64, now: UInt64 = 0, capacity: UInt64 = 0) {
        precondition(number > segments.last?.number ?? 0, "segment \(number) after \(segments.last?.number ?? 0)")
        segments.append(Segment(number: number, start: start, begunAt: now, capacity: capacity))
        end = max(end, start)
    }

    mutating func opened(_ number: UInt32) {
        openedThrough = max(openedThrough, number)
    }

    mutating func extend(to position: UInt64) {
        end = max(end, position)
    }

    /// Records that a segment holds a group's entries up to index `last`.
    ///
    /// If they overwrite older entries, `replaced` is the first overwritten index. Overwritten entries no longer pin
    /// their segments.
    mutating func note(_ group: GroupID, last: LogIndex, in number: UInt32, replacing replaced: LogIndex?) {
        guard let position = segments.lastIndex(where: { $0.number == number }) else { return }
        if let replaced {
            for index in 0..<position where segments[index].lastIndexes[group] ?? 0 >= replaced {
                segments[index].lastIndexes[group] = replaced - 1
            }
        }
        segments[position].lastIndexes[group] = last
    }

    /// Forgets a group whose entries were discarded, so that it no longer keeps any segment from being dropped.
    mutating func forget(_ group: GroupID) {
        for index in segments.indices { segments[index].lastIndexes[group] = nil }
    }

    /// Returns the groups that still need entries in the oldest segment, each with its last index in that segment.
    func pins(_ releasedThrough: (GroupID) -> LogIndex) -> [(group: GroupID, through: LogIndex)] {
        guard let oldest = segments.first else { return [] }
        return oldest.lastIndexes.filter { $0.value > releasedThrough($0.key) }.map {
            (group: $0.key, through: $0.value)
        }
        .ordered { $0.group < $1.group }
    }

    func canDropOldest(_ releasedThrough: (GroupID) -> LogIndex) -> Bool {
        guard segments.count > 1, segments[1].number <= openedThrough else { return false }
        return pins(releasedThrough).isEmpty
    }

    /// Roughly when the oldest segment was last written; nil if unknown or if it is the current segment.
    var endOfOldest: UInt64? {
        // Segments from before the restart have no timestamp, so use the start of the first later segment that has one.
        segments.dropFirst().first { $0.begunAt > 0 }?.begunAt
    }

    /// Whether each group with entries in the oldest segment has at least `count` newer entries.
    func hasEntriesBehindOldest(_ count: UInt64, _ lastIndex: (GroupID) -> LogIndex) -> Bool {
        guard segments.count > 1, let oldest = segments.first, !oldest.lastIndexes.isEmpty else { return false }
        return oldest.lastIndexes.allSatisfy { group, last in lastIndex(group) >= last + count }
    }

    mutating func dropOldest() -> Segment {
        segments.removeFirst()
    }
}

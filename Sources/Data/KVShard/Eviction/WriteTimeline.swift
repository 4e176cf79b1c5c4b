import KVStorage

/// Tells approximately when a shard reached each revision, so that a key's version gives the time of its last write.
///
/// Times are on the clock of `AccessTable`. The error is a small fraction of the write's age.
struct WriteTimeline {
    private static let pointsMax = 768
    /// After a longer gap between two points, the new writes are assumed to be at most this old.
    private static let gapMillisecondsMax: UInt64 = 250

    /// Ascending in both fields, and never empty.
    private var points: [(revision: UInt64, time: UInt64)]

    init(revision: UInt64, at time: UInt64) { points = [(revision, time)] }

    mutating func note(revision: UInt64, at time: UInt64) {
        let last = points[points.count - 1]
        guard revision > last.revision else { return }
        if time > last.time + Self.gapMillisecondsMax { points.append((last.revision, time - Self.gapMillisecondsMax)) }
        points.append((revision, max(time, last.time)))
        if points.count > Self.pointsMax { thin() }
    }

    func time(of version: UInt64) -> UInt64 {
        let low = min(points.partitionPoint { $0.revision >= version }, points.count - 1)
        let after = points[low]
        guard version < after.revision else { return after.time }
        // For writes that predate the timeline, only the order is known. Assume that they were a millisecond apart.
        guard low > 0 else { return after.time - min(after.time, after.revision - version) }
        let before = points[low - 1]
        let share = Double(version - before.revision) / Double(after.revision - before.revision)
        return before.time + UInt64(share * Double(after.time - before.time))
    }

    /// Drops the points whose neighbours are close together, relative to their age.
    private mutating func thin() {
        let last = points[points.count - 1]
        var kept = [points[0]]
        for index in 1..<(points.count - 1) {
            let gap = points[index + 1].time - kept[kept.count - 1].time
            if gap > (last.time - points[index].time) / 12 { kept.append(points[index]) }
        }
        points = kept + [last]
    }
}

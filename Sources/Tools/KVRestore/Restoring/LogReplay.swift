import KVBackup
import KVBase
import KVInspection
import KVStorage

/// Applies the saved logs to several tablets, and reads each log only once for all of them.
///
/// A group's log pauses at an *adopt* until the source group's log has frozen that shard.
struct LogReplay {
    /// The part of one group's log that the tablets need.
    private final class Reading {
        let group: UInt32
        let cursor: LogCursor
        let end: LogIndex
        /// The last applied index.
        var index: LogIndex
        /// The tablets that arrive in the group, with the number of that stay.
        var arrivals: [LogIndex: [(tablet: WorkingTablet, stayNumber: Int)]] = [:]

        init(_ log: SavedLog, _ group: UInt32, after index: LogIndex, through end: LogIndex) {
            (self.group, self.index, self.end, cursor) = (group, index, end, log.cursor(of: group, after: index))
        }
    }

    private let tablets: [WorkingTablet]
    private var readings: [UInt32: Reading] = [:]

    init(_ tablets: [WorkingTablet], _ log: SavedLog, through cut: [UInt32: LogIndex]) {
        self.tablets = tablets
        let remaining = tablets.flatMap { tablet in
            tablet.stays.indices[tablet.stayNumber...].map { number in
                let stay = tablet.stays[number]
                let applied = max(stay.start, tablet.offline.tablet.mark.appliedIndex)
                return (stay: stay, after: number == tablet.stayNumber ? applied : stay.start - 1)
            }
        }
        for (group, range) in Self.ranges(of: remaining, cut) {
            readings[group] = Reading(log, group, after: range.after, through: range.end)
        }
        for tablet in tablets {
            for (number, stay) in tablet.stays.enumerated() where number > tablet.stayNumber {
                readings[stay.group]?.arrivals[stay.start, default: []].append((tablet, number))
            }
        }
    }

    /// How many entries a replay of these shards reads if it starts from their captures.
    static func entryCount(of routes: some Sequence<ShardRoute>, through cut: [UInt32: LogIndex]) -> UInt64 {
        let stays = routes.flatMap { $0.stays(within: cut) }.map { ($0, $0.arrival == nil ? $0.start : $0.start - 1) }
        return ranges(of: stays, cut).values.reduce(0) { $0 + $1.end - $1.after }
    }

    /// How many entries are left to read.
    var remainingCount: UInt64 { readings.values.reduce(0) { $0 + $1.end - $1.index } }

    private static func ranges(
        of stays: [(stay: ShardRoute.Stay, after: LogIndex)],
        _ cut: [UInt32: LogIndex]
    ) -> [UInt32: (after: LogIndex, end: LogIndex)] {
        let ranges = stays.map { ($0.group, (after: $1, end: max($1, min($0.end, cut[$0.group] ?? 0)))) }
        return Dictionary(ranges) { (min($0.after, $1.after), max($0.end, $1.end)) }
    }

    /// Calls `progress` after each entry.
    func run(progress: () -> Void = {}) throws {
        let all = readings.values.ordered { $0.group < $1.group }
        while let unfinished = all.first(where: { $0.index < $0.end }) {
            let before = remainingCount
            for reading in all {
                while reading.index < reading.end, try advance(reading) { progress() }
            }
            guard remainingCount < before else {
                throw BackupError(
                    .damage,
                    "the saved logs contradict each other after index \(unfinished.index) of group \(unfinished.group);"
                        + " use another backup"
                )
            }
        }
        for tablet in tablets { try tablet.completeSplit() }
    }

    /// Applies a group's next entry; returns false if that entry must wait for another group.
    private func advance(_ reading: Reading) throws -> Bool {
        let arrivals = reading.arrivals[reading.index + 1] ?? []
        for (tablet, number) in arrivals {
            guard tablet.stayNumber == number - 1, let freeze = tablet.stay.freeze,
                freeze.index <= readings[freeze.group]?.index ?? 0
            else { return false }
        }
        for (tablet, _) in arrivals { try tablet.beginNextStay() }
        guard let entry = try reading.cursor.next() else {
            throw BackupError(
                .damage,
                "the saved log of group \(reading.group) ends at index \(reading.index), \(reading.end) expected"
            )
        }
        reading.index = entry.index
        guard arrivals.isEmpty, entry.kind == .commands else { return true }
        let shards = try entry.shards(in: reading.group)
        // Before a split, the tablets of both halves stand for the same shard.
        for tablet in tablets where shards.contains(tablet.shard.rawValue) {
            let stay = tablet.stay
            if stay.group == reading.group, entry.index > stay.start, entry.index <= stay.end {
                try tablet.apply(entry)
            }
        }
        return true
    }
}

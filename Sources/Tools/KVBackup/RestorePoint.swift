import KVBase
import KVInspection
import KVRaft
import KVReplication
import KVShard

/// Determines how much of the saved log a restore applies.
///
/// A time applies to all groups. An index refers to one group's log, so it is allowed only if one group had all shards.
struct RestorePoint {
    /// A shard move found in a group's log; a restore cannot replay the log past a move.
    private typealias Move = (timeMs: UInt64, text: String)

    /// The state that a restore produces.
    struct Cut {
        /// The last entry to apply for each group.
        var lastEntries: [UInt32: TruncationPoint]
        /// Whether the data has seen transactions across groups, and so needs their feature level.
        var hasRounds: Bool
        var warnings: [String]
    }

    private let backup: BackupFolder
    private let manifest: BackupManifest
    private var groups: [BackupManifest.Group] { manifest.groups }

    init(_ backup: BackupFolder, _ manifest: BackupManifest) {
        self.backup = backup
        self.manifest = manifest
    }

    /// The latest logged time that every restore includes.
    private var time: UInt64 {
        groups.flatMap(\.tablets).map(\.loggedTimeMs).reduce(manifest.rounds?.timeMs ?? 0, max)
    }

    /// The cut nearest to `end` that keeps every transaction whole.
    /// - Throws: `usage` if the saved log does not reach the point, `damage` if it is corrupt.
    func cut(at end: WALReplay.ReplayEnd?, bugs: PlantedBugs) throws(BackupError) -> Cut {
        try backup.checkTail(of: manifest)
        let wanted = try lastEntries(end)
        var cut = Cut(lastEntries: wanted, hasRounds: manifest.rounds != nil, warnings: [])
        if let warning = manifest.warning { cut.warnings.append(warning) }
        guard end != nil, !bugs.contains(.restoresByTimeAlone), let record = try backup.logIndex() else { return cut }
        let logs = groups.map {
            RoundCut.Log(
                group: $0,
                start: $0.earliestCut,
                wanted: wanted[$0.group]?.index ?? 0,
                limit: record.files(of: $0.group).last?.last ?? $0.index
            )
        }
        let closed = manifest.rounds?.closed ?? RoundID()
        let whole = try RoundCut.find(in: logs, closed: closed) { group, index, visit throws(BackupError) in
            try RetainedLog(backup, group).forEachEntry(in: record.files, after: index) { visit($0) }
        }
        (cut.lastEntries, cut.hasRounds) = (whole.lastEntries, cut.hasRounds || whole.hasRounds)
        for log in logs {
            guard let index = whole.lastEntries[log.group.group]?.index, index != log.wanted else { continue }
            cut.warnings.append(
                "group \(log.group.group) is restored through index \(index) instead of \(log.wanted),"
                    + " so that transactions across groups stay whole"
            )
        }
        return cut
    }

    /// Each group's last entry up to `end`, regardless of transactions.
    fileprivate func lastEntries(_ end: WALReplay.ReplayEnd?) throws(BackupError) -> [UInt32: TruncationPoint] {
        var lastEntries: [UInt32: TruncationPoint] = [:]
        for group in groups { lastEntries[group.group] = group.earliestCut }
        guard let end, !(try isReached(end)) else { return lastEntries }
        let record = try backup.logIndex()
        var moves: [Move] = []
        for group in groups { lastEntries[group.group] = try lastEntry(group, end, record, &moves) }
        if let first = moves.min(by: { $0.timeMs < $1.timeMs }) { throw BackupError(.usage, first.text) }
        return lastEntries
    }

    /// Whether the backup is already at this point; throws for a point before the backup.
    private func isReached(_ end: WALReplay.ReplayEnd) throws(BackupError) -> Bool {
        switch end {
        case .index where groups.count > 1:
            throw BackupError(
                .usage,
                "shards of this backup were in \(groups.count) groups, each with a log of its own: give '--until' a time, or 'end'"
            )
        case .index(let index):
            let held = groups.first?.index ?? 0
            guard index >= held else {
                throw BackupError(
                    .usage,
                    "the backup is already at index \(held): restore an older backup to reach index \(index)"
                )
            }
            return index == held
        case .time(let wanted):
            guard wanted >= time else {
                throw BackupError(
                    .usage,
                    "the backup already has entries through \(backupTimeText(time)):"
                        + " restore an older backup to reach \(backupTimeText(wanted))"
                )
            }
            return false
        case .committed: return false
        }
    }

    private func lastEntry(
        _ group: BackupManifest.Group,
        _ end: WALReplay.ReplayEnd,
        _ record: BackupLogIndex?,
        _ moves: inout [Move]
    ) throws(BackupError) -> TruncationPoint {
        guard let reached = record?.reachedMs(of: group.group) else {
            throw BackupError(
                .usage,
                "no log was saved for this backup, which is at index \(group.index), \(backupTimeText(time)): 'kvctl snapshot log"
                    + " \(backup.path)' saves the log while the nodes still have it. Without --until the backup is restored as it is"
            )
        }
        let name = groups.count == 1 ? "the saved log" : "the saved log of group \(group.group)"
        let last = record?.files(of: group.group).last?.last ?? group.index
        if case .time(let wanted) = end, wanted > reached {
            throw BackupError(
                .usage,
                "\(name) ends at index \(last), \(backupTimeText(reached)), before"
                    + " \(backupTimeText(wanted)): '--until end' restores the whole saved log, and 'kvctl snapshot log' fetches more"
            )
        }
        var target = TruncationPoint(index: group.index, term: group.term)
        var targetTime = group.tablets.map(\.loggedTimeMs).max() ?? 0
        try RetainedLog(backup, group.group).forEachEntry(after: group.index) { entry throws(BackupError) in
            switch end {
            case .index(let index): guard entry.index <= index else { return false }
            case .time(let time): guard entry.time <= time else { return false }
            case .committed: break
            }
            if let order = group.move(in: entry) {
                let point =
                    if groups.count == 1 {
                        "'--until \(target.index)', \(backupTimeText(targetTime)),"
                    } else if entry.time > time {
                        "'--until \(backupTimeText(entry.time - 1))'"
                    } else {
                        "the backup itself, without --until,"
                    }
                let text =
                    "shard \(order.shard) moves to another group at index \(entry.index), \(backupTimeText(entry.time)), and its"
                    + " later writes are not in this log: \(point) is the latest point that can be restored"
                moves.append((entry.time, text))
                return false
            }
            target = TruncationPoint(index: entry.index, term: entry.term)
            targetTime = max(targetTime, entry.time)
            // Stops at the requested index, so that a later gap causes no error.
            return end != .index(entry.index)
        }
        if case .index(let index) = end, target.index < index, moves.isEmpty {
            throw BackupError(
                .usage,
                "\(name) ends at index \(target.index), \(backupTimeText(reached)), before index \(index):"
                    + " '--until end' restores the whole saved log, and 'kvctl snapshot log' fetches more"
            )
        }
        return target
    }
}

extension BackupFolder {
    /// Why a restore cannot reach the end of the saved log; nil if it can, or if no log was saved.
    /// - Throws: if the log is damaged or cannot be read.
    package func logObstacle() throws(BackupError) -> String? {
        guard try logIndex() != nil else { return nil }
        let point = RestorePoint(self, try manifest())
        do throws(BackupError) {
            _ = try point.lastEntries(.committed)
            return nil
        } catch {
            guard error.kind == .usage else { throw error }
            return error.description
        }
    }
}

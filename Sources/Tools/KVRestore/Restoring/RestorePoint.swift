import KVBackup
import KVBase
import KVInspection
import KVReplication

/// Determines how much of the saved log a restore applies.
///
/// A time applies to all groups. An index refers to one group's log, so it is allowed only while one group has all
/// shards. The result depends only on `manifest.json` and the log, so every host computes the same one.
struct RestorePoint {
    let log: SavedLog
    /// The shards that exist at this point, in the order of their numbers.
    private(set) var routes: [ShardRoute]
    /// The last entry to apply for each group.
    private(set) var lastEntries: [UInt32: TruncationPoint]
    /// Whether the data has seen transactions across groups.
    private(set) var hasRounds: Bool
    /// Whether the data has an etcd keyspace.
    private(set) var hasEtcd: Bool
    private(set) var warnings: [String]
    private(set) var history = StateHistory([], until: 0, replayed: [:])

    var indexes: [UInt32: LogIndex] { lastEntries.mapValues(\.index) }

    /// Finds the last consistent state up to `end`; nil selects the backup with its tail.
    ///
    /// With `databases`, `end` is the time of their flush, and the state is the last one before that flush.
    /// - Throws: `usage` if the saved log does not reach the point, `damage` if it is corrupt.
    init(
        _ backup: BackupFolder,
        _ manifest: BackupManifest,
        at end: WALReplay.ReplayEnd?,
        beforeFlushOf databases: DatabaseSet? = nil,
        choosing choice: FlushSearch.Choice? = nil,
        bugs: PlantedBugs = []
    ) throws(BackupError) {
        try backup.checkTail(of: manifest)
        let earliest = manifest.earliestCut
        (lastEntries, hasRounds, warnings) = (earliest, manifest.rounds != nil, manifest.warning.map { [$0] } ?? [])
        hasEtcd = manifest.hasEtcd
        guard let end, try !Self.isReached(end, by: manifest) else {
            // A backup without a tail does not depend on its log, which may be damaged.
            let hasTail = manifest.tail != nil || manifest.groups.contains { $0.tail?.index ?? 0 > $0.index }
            let files = hasTail ? try backup.logIndex()?.files ?? [] : []
            log = SavedLog(backup, files.filter { $0.first <= earliest[$0.group]?.index ?? 0 })
            routes = ShardRoute.all(
                of: manifest,
                try log.orders().filter { $0.index <= earliest[$0.group]?.index ?? 0 }
            ).filter { $0.exists(within: earliest.mapValues(\.index)) }
            return
        }
        var record = try backup.logIndex()
        log = SavedLog(backup, record?.files ?? [])
        let (orders, hasAll) = try Self.orders(in: log, for: end)
        if !hasAll { record?.completeMs = nil }
        routes = ShardRoute.all(of: manifest, orders)
        let reach = LogReach(manifest: manifest, record: record, routes: routes, path: backup.path)
        var (obstacle, bound): (String?, ConsistentCut.Bound) =
            switch end {
            case .committed: (reach.obstacle, .time(.max))
            case .time(let timeMs): (reach.obstacle(to: timeMs), .time(timeMs))
            case .index(let index): (reach.obstacle(toIndex: index), .indexes([manifest.groups[0].group: index]))
            }
        if let obstacle { throw BackupError(.usage, obstacle) }
        if let databases, case .time(let timeMs) = end {
            bound = try boundBeforeFlush(of: databases, at: timeMs, choice)
        }
        extend(to: try ConsistentCut(of: log, manifest, routes, within: bound, bugs: bugs))
        let replayed = indexes.filter { $0.value > earliest[$0.key]?.index ?? 0 }
        history = StateHistory(record?.states ?? [], until: try timeMs(of: end, manifest), replayed: replayed)
    }

    private func boundBeforeFlush(
        of databases: DatabaseSet,
        at timeMs: UInt64,
        _ choice: FlushSearch.Choice?
    ) throws(BackupError) -> ConsistentCut.Bound {
        let (search, time) = (try FlushSearch(of: databases, near: timeMs, in: log), backupTimeText(timeMs))
        let limits = search.limits(choosing: choice ?? .first)
        guard choice != nil || limits == search.limits(choosing: .last) else {
            throw BackupError(
                .usage,
                "the saved log has several flushes close to \(time). To copy the keys from before all of them, add"
                    + " '--which-flush first'; for the keys from just before the last one, add '--which-flush last'"
            )
        }
        guard !limits.isEmpty else {
            throw BackupError(
                .usage,
                "the saved log has no flush of these databases within \(FlushSearch.toleranceMs / 1_000) s of \(time):"
                    + " use the time from the console's event or the node's log, or give a time with --at"
            )
        }
        guard limits.allSatisfy({ $1 >= lastEntries[$0]?.index ?? 0 }) else {
            throw BackupError(
                .usage,
                "the backup already includes the flush of \(time): give an earlier time with --at"
            )
        }
        return .indexesOrTime(limits, timeMs)
    }

    private func timeMs(of end: WALReplay.ReplayEnd, _ manifest: BackupManifest) throws(BackupError) -> UInt64 {
        switch end {
        case .committed: return .max
        case .time(let timeMs): return timeMs
        case .index(let index): return try log.cursor(of: manifest.groups[0].group, after: index - 1).next()?.time ?? 0
        }
    }

    /// - Throws: `damage` if the logs' splits do not fit the backup.
    func shards(of manifest: BackupManifest) throws(BackupError) -> RestoredShards {
        let slots = routes.map { [indexes] in ($0.shard, $0.slots(within: indexes) ?? manifest.slots(of: $0.tablet)) }
        guard
            let shards = RestoredShards(initialCount: manifest.configuredShardCount, .init(uniqueKeysWithValues: slots))
        else { throw BackupError(.damage, "after the saved log, \(RestoredShards.fault); use another backup") }
        return shards
    }

    private mutating func extend(to cut: ConsistentCut) {
        lastEntries.merge(cut.lastEntries) { $0.index < $1.index ? $1 : $0 }
        routes = routes.filter { [indexes] in $0.exists(within: indexes) }
        // Leave out the groups that no shard has reached yet.
        let visited = Set(routes.flatMap { [indexes] in $0.stays(within: indexes) }.map(\.group))
        for shortfall in cut.shortfalls {
            guard let index = lastEntries[shortfall.group]?.index, index < shortfall.wanted else { continue }
            warnings.append(
                "group \(shortfall.group) is restored through index \(index) instead of \(shortfall.wanted), without its"
                    + " entries from \(backupTimeText(shortfall.timeMs)) on, so that transactions and shard moves stay whole"
            )
        }
        (lastEntries, hasRounds) = (lastEntries.filter { visited.contains($0.key) }, hasRounds || cut.hasRounds)
        hasEtcd = hasEtcd || cut.hasEtcd
    }

    /// Whether the backup is already at this point; throws for a point before the backup.
    private static func isReached(_ end: WALReplay.ReplayEnd, by manifest: BackupManifest) throws(BackupError) -> Bool {
        let earliest = manifest.earliestCut
        switch end {
        case .index where earliest.count > 1:
            throw BackupError(
                .usage,
                "shards of this backup were in \(earliest.count) groups, each with a log of its own: give '--until' a time, or 'end'"
            )
        case .index(let index):
            let held = earliest.first?.value.index ?? 0
            guard index >= held else {
                throw BackupError(
                    .usage,
                    "the backup is already at index \(held): restore an older backup to reach index \(index)"
                )
            }
            return index == held
        case .time(let wanted) where wanted < manifest.timeMs:
            throw BackupError(
                .usage,
                "the backup already has entries through \(backupTimeText(manifest.timeMs)):"
                    + " restore an older backup to reach \(backupTimeText(wanted))"
            )
        case .time, .committed: return false
        }
    }

    /// The steps of all shard moves, including those after `end`.
    ///
    /// A damaged file is skipped if it begins after `end`.
    private static func orders(
        in log: SavedLog,
        for end: WALReplay.ReplayEnd
    ) throws(BackupError) -> ([LoggedOrder], hasAll: Bool) {
        var (orders, hasAll) = ([LoggedOrder](), true)
        for group in log.groups {
            var isBeyondEnd = false
            for file in log.files(of: group) {
                do throws(BackupError) { orders += try log.orders(in: file) } catch {
                    guard isBeyondEnd, error.kind == .damage else { throw error }
                    hasAll = false
                    break
                }
                switch end {
                case .committed: break
                case .time(let timeMs): isBeyondEnd = file.timeMs > timeMs
                case .index(let index): isBeyondEnd = file.last >= index
                }
            }
        }
        return (orders, hasAll)
    }
}

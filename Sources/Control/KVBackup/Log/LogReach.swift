package import KVBase
import KVRequests

/// Determines up to which time the saved logs have every shard's writes.
package struct LogReach {
    /// How far a logged time may differ from the clock of the host that saved the log.
    private static let clockToleranceMs: UInt64 = 1_000

    private let manifest: BackupManifest
    private let record: BackupLogIndex?
    private let routes: [ShardRoute]
    /// The backup's folder, for messages.
    private let path: String

    package init(manifest: BackupManifest, record: BackupLogIndex?, routes: [ShardRoute], path: String) {
        (self.manifest, self.record, self.routes, self.path) = (manifest, record, routes, path)
    }

    /// Why the saved logs cannot be restored to their ends; nil if they can.
    package var obstacle: String? {
        if let route = routes.first(where: { record?.reachedMs(of: $0.last.group) == nil }) {
            let index = route.stays[0].start
            return "no log was saved for this backup, which is at index \(index), \(backupTimeText(manifest.timeMs)):"
                + " 'kvctl snapshot log \(path)' saves the log while the nodes still have it."
                + " Without --until the backup is restored as it is"
        }
        return earliest(of: routes.filter(isLost)).map(describeLoss)
    }

    /// Why the saved logs do not reach a time; nil if they do.
    package func obstacle(to timeMs: UInt64) -> String? {
        guard let route = earliest(of: routes) else { return nil }
        guard record?.reachedMs(of: route.last.group) != nil else { return obstacle }
        guard horizonMs(of: route) < timeMs else { return nil }
        return isLost(route) ? describeLoss(of: route) : describeEnd(of: route, before: backupTimeText(timeMs))
    }

    /// Why the only group's saved log does not reach an index; nil if it does.
    package func obstacle(toIndex index: LogIndex) -> String? {
        guard let route = routes.first, let record, record.reachedMs(of: route.stays[0].group) != nil else {
            return obstacle
        }
        let departures = routes.compactMap(\.stays[0].freeze)
        if let freeze = departures.min(by: { $0.index < $1.index }), freeze.index < index {
            return "shard \(freeze.shard) leaves group \(freeze.group) at index \(freeze.index),"
                + " \(backupTimeText(freeze.timeMs)), and each group has a log of its own: give '--until' a time, or 'end'"
        }
        return lastIndex(of: route.stays[0]) < index ? describeEnd(of: route, before: "index \(index)") : nil
    }

    /// The time through which every write to the shard is saved.
    private func horizonMs(of route: ShardRoute) -> UInt64 {
        guard let freeze = route.last.freeze else { return record?.reachedMs(of: route.last.group) ?? 0 }
        // If no group had adopted the shard when all logs were saved, then nothing was written to it until then.
        return max(freeze.timeMs, isLost(route) ? 0 : record?.completeMs ?? 0)
    }

    /// Whether the shard continued in a log that is missing, as opposed to moving after the logs were last saved.
    private func isLost(_ route: ShardRoute) -> Bool {
        guard route.last.freeze == nil || record?.completeMs != nil else { return true }
        guard let sequel = route.sequel, let savedMs = record?.notedMs(of: sequel.group) else { return false }
        return savedMs > Self.clockToleranceMs && sequel.timeMs < savedMs - Self.clockToleranceMs
    }

    private func earliest(of routes: [ShardRoute]) -> ShardRoute? {
        routes.map { (route: $0, timeMs: horizonMs(of: $0)) }.min { $0.timeMs < $1.timeMs }?.route
    }

    private func lastIndex(of stay: ShardRoute.Stay) -> LogIndex {
        max(stay.start, record?.files(of: stay.group).last?.last ?? 0)
    }

    private func describeEnd(of route: ShardRoute, before point: String) -> String {
        let isAlone = manifest.groups.count == 1 && route.stays.count == 1
        return
            "the saved log\(isAlone ? "" : " of group \(route.last.group)") ends at index \(lastIndex(of: route.last)),"
            + " \(backupTimeText(horizonMs(of: route))), before \(point):"
            + " '--until end' restores the whole saved log, and 'kvctl snapshot log' fetches more"
    }

    private func describeLoss(of route: ShardRoute) -> String {
        let (shard, group) = (route.shard, route.last.group)
        var cause = "shard \(shard) left group \(group), whose saved log ends before that move"
        if let freeze = route.last.freeze {
            var target = "its next group"
            if case .release(let named) = route.sequel?.step, route.sequel?.group == group { target = "group \(named)" }
            cause =
                "shard \(shard) left group \(group) at \(backupTimeText(freeze.timeMs)), and no saved log has its arrival in \(target)"
        }
        let timeMs = earliest(of: routes).map(horizonMs) ?? 0
        let point =
            timeMs < manifest.timeMs ? "the backup itself, without --until," : "'--until \(backupTimeText(timeMs))'"
        return "\(cause): \(point) is the latest point that can be restored"
    }
}

extension BackupFolder {
    /// Why a restore cannot reach the end of the saved log; nil if it can, or if no log was saved.
    /// - Throws: if a log file with shard moves is damaged or cannot be read.
    package func logObstacle() throws(BackupError) -> String? {
        guard let record = try logIndex() else { return nil }
        let manifest = try manifest()
        let routes = ShardRoute.all(of: manifest, try SavedLog(self, record.files).orders())
        return LogReach(manifest: manifest, record: record, routes: routes, path: path).obstacle
    }

    /// The groups that serve a shard at the ends of the saved logs, and whose logs must therefore continue.
    package func servingGroups() throws(BackupError) -> [UInt32] {
        Set(try routes().filter { $0.last.freeze == nil }.map(\.last.group)).ordered()
    }

    /// The captured shards, and those that the saved logs split off them.
    package func shards() throws(BackupError) -> [UInt32] { try routes().map(\.shard) }

    private func routes() throws(BackupError) -> [ShardRoute] {
        ShardRoute.all(of: try manifest(), try SavedLog(self, logIndex()?.files ?? []).orders())
    }
}

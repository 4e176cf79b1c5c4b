package import KVAdminModel
import KVBase
package import KVEnvironment

/// States that the groups' logs, through these indexes, have every write that was acknowledged before a time.
package struct LogMark: Codable, Equatable, Sendable {
    /// In milliseconds since 1970.
    package var timeMs: UInt64
    /// An index for each group that existed at that time.
    package var indexes: [UInt32: UInt64]

    package init(timeMs: UInt64, indexes: [UInt32: UInt64]) { (self.timeMs, self.indexes) = (timeMs, indexes) }
}

/// Builds a backup's folder from groups that were captured at different moments, and the logs around those moments.
///
/// The caller puts the tablets' files into the folder. A log may start before its group's capture.
package struct BackupAssembly: Sendable {
    private let folder: BackupFolder

    package init(_ fileSystem: any FileSystem, _ path: String) { folder = BackupFolder(fileSystem, path) }

    /// Verifies consecutive pages of a group's log, and durably writes them as one file.
    package func writeLog(_ pages: [[UInt8]], of group: UInt32) throws(BackupError) -> BackupLogIndex.File {
        guard let page = pages.first, let first = try RetainedLog.entries(page, GroupID(group)).first, first.index > 0
        else { throw BackupError(.damage, "a piece of the log of group \(group) has no entries") }
        return try RetainedLog(folder, group).write(pages, from: first.index)
    }

    /// Finds the tail, and writes `log.json` and `manifest.json`.
    ///
    /// `first` is the first mark whose time is later than all captures, and `last` is the latest that `logs` reach.
    /// - Throws: `damage` if the logs have a gap or do not continue the snapshots.
    @discardableResult
    package func finish(
        _ manifest: BackupManifest,
        of snapshots: [HeldSnapshot],
        logs: [BackupLogIndex.File],
        first: LogMark,
        last: LogMark,
        state: StateSighting? = nil
    ) throws(BackupError) -> BackupManifest {
        var (manifest, record) = (manifest, BackupLogIndex(manifest: 0))
        record.files = logs.ordered { ($0.group, $0.first) < ($1.group, $1.first) }
        record.states = state.map { [$0] }
        for mark in [first, last] { record.note(mark) }
        if let fault = manifest.fault ?? record.fault ?? record.shortfall(of: last, manifest) {
            throw BackupError(.damage, "the backup is incomplete: \(fault); use another backup")
        }
        let log = SavedLog(folder, record.files)
        let routes = ShardRoute.all(of: manifest, try log.orders())
        let reach = LogReach(manifest: manifest, record: record, routes: routes, path: folder.path)
        if let obstacle = reach.obstacle(to: first.timeMs) { throw BackupError(.damage, obstacle) }
        manifest.noteRounds(of: snapshots, isWhole: true)
        try manifest.setTail(in: log, routes, through: first.indexes, snapshots)
        let bytes = try manifest.encoded()
        record.manifest = CRC32C.checksum(bytes)
        do throws(FileError) {
            try folder.fileSystem.createDurableDirectory(folder.path)
        } catch { throw BackupError(error) }
        try folder.replaceLogIndex(record)
        try folder.replace(BackupManifest.fileName, with: bytes)
        return manifest
    }
}

extension BackupLogIndex {
    fileprivate mutating func note(_ mark: LogMark) {
        for group in mark.indexes.keys { note(group, reaches: mark.timeMs) }
        completeMs = max(completeMs ?? 0, mark.timeMs)
    }

    /// Names a log that ends before a mark; nil if there is none.
    fileprivate func shortfall(of mark: LogMark, _ manifest: BackupManifest) -> String? {
        for (group, index) in mark.indexes.ordered(by: { $0.key < $1.key }) {
            let ends = [files(of: group).last?.last, manifest.groups.first { $0.group == group }?.index]
            if let end = ends.compactMap(\.self).max(), end < index {
                return "the log of group \(group) ends at index \(end), \(index) expected"
            }
        }
        return nil
    }
}

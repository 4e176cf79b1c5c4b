import KVBase
import KVEnvironment
import KVReplication

/// A backup's `log.json`, which lists the log files saved after the backup (docs/formats/backup.md).
///
/// Unlisted files are ignored, and every listed file must exist.
package struct BackupLogIndex: Codable, Equatable, Sendable {
    package struct File: Codable, Equatable, Sendable {
        /// The file's name in the folder `log`.
        package var name: String
        package var group: UInt32
        /// The index of the file's first entry.
        package var first: UInt64
        /// The index of the file's last entry.
        package var last: UInt64
        /// The latest timestamp among the file's entries, in milliseconds since 1970.
        package var timeMs: UInt64
        /// In bytes.
        package var size: UInt64
        /// The checksum of the whole file.
        package var crc32c: UInt32
        /// Whether an entry is a split or a step of a shard move; nil if an older release saved the file.
        package var hasMoves: Bool?
    }

    /// The time up to which a group's saved log contains every acknowledged write.
    package struct Reach: Codable, Equatable, Sendable {
        package var group: UInt32
        /// Milliseconds since 1970, measured on the host that saved the log.
        package var timeMs: UInt64
    }

    static let formatNumber = 4
    package static let fileName = "log.json"

    package var format = BackupLogIndex.formatNumber
    /// The CRC32C of `manifest.json`, which ties this index to its backup.
    package var manifest: UInt32
    /// Each group's files are in log order.
    package var files: [File] = []
    /// The time up to which each group's saved log is complete.
    ///
    /// If this is nil, each log counts as complete up to the time of its last entry.
    package var reached: [Reach]?
    /// The time up to which the logs of all groups that existed then are saved.
    package var completeMs: UInt64?
    /// Oldest first; nil if an older release was the last to save the log.
    package var states: [StateSighting]?

    init(manifest: UInt32) { self.manifest = manifest }

    /// The last saved index of each group.
    package var ends: [UInt32: UInt64] { Dictionary(files.map { ($0.group, $0.last) }, uniquingKeysWith: max) }

    package func files(of group: UInt32) -> [File] { files.filter { $0.group == group } }

    /// The time up to which a group's saved log is complete; nil if no log was saved.
    package func reachedMs(of group: UInt32) -> UInt64? {
        (files(of: group).map(\.timeMs) + [notedMs(of: group)].compactMap(\.self)).max()
    }

    /// The time at which a group's log was last saved to its end.
    func notedMs(of group: UInt32) -> UInt64? {
        reached?.first { $0.group == group }?.timeMs
    }

    /// Records that a group's log contains every write acknowledged by `timeMs`.
    mutating func note(_ group: UInt32, reaches timeMs: UInt64) {
        let others = (reached ?? []).filter { $0.group != group }
        let before = notedMs(of: group) ?? 0
        reached = (others + [Reach(group: group, timeMs: max(before, timeMs))]).ordered { $0.group < $1.group }
    }

    func encoded() throws(BackupError) -> [UInt8] { try ChecksummedJSON.encode(self) }

    /// Decodes the file, and validates the names that become paths.
    /// - Throws: `damage` if it is corrupt, `usage` for another format version.
    package init(decoding bytes: [UInt8], _ path: String) throws(BackupError) {
        self = try ChecksummedJSON.decode(bytes, formatMax: Self.formatNumber, path)
        if let fault { throw BackupError(.damage, "\(path): \(fault)") }
    }

    /// Why the index is invalid; nil if it is valid.
    var fault: String? {
        var ends: [UInt32: UInt64] = [:]
        for file in files {
            guard BackupManifest.isPlain(file.name) else { return "invalid file name '\(file.name)'" }
            guard file.first > 0, file.first <= file.last else { return "\(file.name) ends before it begins" }
            if let end = ends[file.group], file.first <= 1 || file.first - 1 != end {
                return "\(file.name) begins at index \(file.first), the file before it ends at \(end)"
            }
            ends[file.group] = file.last
        }
        guard Set(files.map(\.name)).count == files.count else { return "a file is named twice" }
        return nil
    }
}

extension BackupFolder {
    private var logIndexPath: String { path + "/" + BackupLogIndex.fileName }

    /// The index of the saved log; nil if no log was saved.
    /// - Throws: `damage` if `log.json` is corrupt or belongs to another backup.
    package func logIndex() throws(BackupError) -> BackupLogIndex? {
        guard fileSystem.exists(logIndexPath) else { return nil }
        let index = try BackupLogIndex(decoding: try contents(of: BackupLogIndex.fileName), logIndexPath)
        guard try index.manifest == manifestChecksum() else {
            throw BackupError(.damage, "\(logIndexPath) belongs to another backup")
        }
        return index
    }

    /// Durably replaces `log.json`.
    func replaceLogIndex(_ index: BackupLogIndex) throws(BackupError) {
        var index = index
        index.format = BackupLogIndex.formatNumber
        try replace(BackupLogIndex.fileName, with: try index.encoded())
    }

    /// Durably records that the logs of all groups have every write acknowledged by `timeMs`.
    package func noteLogsComplete(at timeMs: UInt64) throws(BackupError) {
        try updateLogIndex { index throws(BackupError) in index.completeMs = max(index.completeMs ?? 0, timeMs) }
    }

    /// Changes `log.json` under a lock.
    /// - Throws: `file`, or `usage` if another process is appending.
    func updateLogIndex(_ body: (inout BackupLogIndex) throws(BackupError) -> Void) throws(BackupError) {
        let lock: any FileLock
        do throws(FileError) {
            try fileSystem.createDirectory(path + "/log")
            lock = try fileSystem.lock(path + "/log/LOCK")
        } catch {
            guard error.reason == .locked else { throw BackupError(error) }
            throw BackupError(.usage, "another 'kvctl snapshot log' is writing to \(path): wait until it finishes")
        }
        defer { lock.release() }
        let checksum = try manifestChecksum()
        var index = try logIndex() ?? BackupLogIndex(manifest: checksum)
        try body(&index)
        try replaceLogIndex(index)
    }

    package func manifestChecksum() throws(BackupError) -> UInt32 {
        try read(path + "/" + BackupManifest.fileName) { _ in }.checksum
    }

    /// - Throws: `damage` if `log.json` does not list the entries that every restore needs.
    package func checkTail(of manifest: BackupManifest) throws(BackupError) {
        for (group, end) in manifest.earliestCut.ordered(by: { $0.key < $1.key })
        where end.index > manifest.groups.first(where: { $0.group == group })?.index ?? 0 {
            guard try logIndex()?.files(of: group).last?.last ?? 0 < end.index else { continue }
            throw BackupError(
                .damage,
                "\(path) lacks the log of group \(group) through index \(end.index), which completes its"
                    + " transactions: copy \(BackupLogIndex.fileName) and log/ with the backup, or use another backup"
            )
        }
    }

    /// Describes any damage in the saved log.
    func logFindings(_ manifest: BackupManifest) -> [String] {
        do throws(BackupError) {
            try checkTail(of: manifest)
            guard let index = try logIndex() else {
                let names = (try? fileSystem.list(path + "/log")) ?? []
                guard let stray = names.first(where: { $0.hasSuffix(".log") }) else { return [] }
                return [
                    "log/\(stray) cannot be restored, because \(BackupLogIndex.fileName) is missing."
                        + " Run 'kvctl snapshot log' to fetch the log again"
                ]
            }
            let log = SavedLog(self, index.files)
            for group in log.groups {
                let start = (log.files(of: group).first?.first ?? 1) - 1
                if let captured = manifest.groups.first(where: { $0.group == group })?.index, start > captured {
                    return [
                        "\(BackupLogIndex.fileName) begins at index \(start + 1), but the backup ends at \(captured)"
                    ]
                }
                let cursor = log.cursor(of: group, after: start)
                while try cursor.next() != nil {}
            }
            return []
        } catch { return ["\(error)"] }
    }
}

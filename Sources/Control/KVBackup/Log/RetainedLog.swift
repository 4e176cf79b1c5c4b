package import KVBase
import KVEnvironment
import KVLog
import KVRaft
import KVReplication

/// The log entries saved after a backup, for point-in-time restores.
///
/// Each fetch becomes one record log, named after its first index, and the files follow each other without gaps.
/// `log.json` lists them, so that a missing, damaged or foreign file is detected.
package struct RetainedLog {
    private let folder: BackupFolder
    private let group: GroupID

    package init(_ folder: BackupFolder, _ group: UInt32) {
        self.folder = folder
        self.group = GroupID(group)
    }

    private var directory: String { folder.path + "/log" }

    /// Durably appends entries that were fetched from a node, and lists them in `log.json`.
    ///
    /// - Parameters:
    ///   - first: The index after the last saved entry, or `start + 1` if none is saved.
    ///   - start: The index of the backup.
    ///   - pages: The payloads of records with entries, in order.
    /// - Throws: `file`; `usage` if another process is appending; `damage` for corrupt pages or a gap.
    package func append(from first: LogIndex, behind start: LogIndex, _ pages: [[UInt8]]) throws(BackupError) {
        guard !pages.isEmpty else { return }
        try folder.updateLogIndex { index throws(BackupError) in
            let end = index.files(of: group.rawValue).last?.last ?? start
            guard end + 1 == first else {
                throw BackupError(
                    .usage,
                    "\(folder.path): the saved log changed and now ends at index \(end); run the command again"
                )
            }
            index.files.append(try write(pages, from: first))
        }
    }

    /// Verifies pages and durably writes them as one file, without listing it in `log.json`.
    func write(_ pages: [[UInt8]], from first: LogIndex) throws(BackupError) -> BackupLogIndex.File {
        var (last, time, hasMoves) = (first - 1, UInt64(0), false)
        for page in pages {
            for entry in try Self.entries(page, group) {
                last = try Self.follow([entry], group, after: last)
                time = max(time, entry.time)
                if LoggedOrder(entry, of: group.rawValue) != nil { hasMoves = true }
            }
        }
        let name = "\(group)-\(first).log"
        let path = directory + "/" + name
        try write(pages, to: path)
        let (size, crc) = try folder.read(path) { _ in }
        return .init(
            name: name,
            group: group.rawValue,
            first: first,
            last: last,
            timeMs: time,
            size: size,
            crc32c: crc,
            hasMoves: hasMoves
        )
    }

    /// Durably records that the log has every write acknowledged by `timeMs`, in milliseconds since 1970.
    /// - Throws: `file`, or `usage` if another process is appending.
    package func reaches(_ timeMs: UInt64) throws(BackupError) {
        try folder.updateLogIndex { index throws(BackupError) in index.note(group.rawValue, reaches: timeMs) }
    }

    private func write(_ pages: [[UInt8]], to path: String) throws(BackupError) {
        do {
            try folder.fileSystem.createDirectory(directory)
            let partial = path + BackupFolder.partialSuffix
            if folder.fileSystem.exists(partial) { try folder.fileSystem.remove(partial) }
            let writer = try LogWriter.create(folder.fileSystem, path: partial)
            for page in pages { _ = try writer.append(.raftEntries, page) }
            try writer.sync()
            try writer.close()
            // This may replace an unlisted file that a crash left behind.
            try folder.fileSystem.rename(partial, to: path)
            try folder.fileSystem.synchronizeDirectory(directory)
            try folder.fileSystem.synchronizeDirectory(folder.path)
        } catch {
            throw BackupError(.file, "\(path): \(error)")
        }
    }

    /// Verifies that a page's entries directly follow `last` and match their checksums; returns the last index.
    package static func check(_ page: [UInt8], group: UInt32, after last: LogIndex) throws(BackupError) -> LogIndex {
        try follow(entries(page, GroupID(group)), GroupID(group), after: last)
    }

    /// Decodes a page, without verifying its entries.
    package static func entries(_ page: [UInt8], _ group: GroupID) throws(BackupError) -> [Entry] {
        try page.withUnsafeBufferPointer { (bytes) throws(BackupError) in
            try entries(.raftEntries, UnsafeRawBufferPointer(bytes), group)
        }
    }

    static func entries(
        _ kind: LogRecordKind,
        _ bytes: UnsafeRawBufferPointer,
        _ group: GroupID
    ) throws(BackupError) -> [Entry] {
        let record: NodeLogRecord
        do throws(DecodingError) { record = try NodeLogRecord(kind, bytes) } catch {
            throw BackupError(.damage, "\(bytes.count) bytes of the log cannot be decoded: \(error)")
        }
        guard case .entries(let found, let entries) = record, found == group else {
            throw BackupError(.damage, "a record of the log holds something other than entries of group \(group)")
        }
        return entries
    }

    static func follow(
        _ entries: [Entry],
        _ group: GroupID,
        after last: LogIndex
    ) throws(BackupError)
        -> LogIndex
    {
        var last = last
        for entry in entries {
            guard entry.index == last + 1 else {
                throw BackupError(.damage, "entry \(entry.index) of the log is out of order: it follows entry \(last)")
            }
            guard entry.holdsChecksum(group: group) else {
                throw BackupError(.damage, "entry \(entry.index) of the log does not match its checksum")
            }
            last = entry.index
        }
        return last
    }
}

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
        try update { index throws(BackupError) in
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
        var (last, time) = (first - 1, UInt64(0))
        for page in pages {
            for entry in try Self.entries(page, group) {
                last = try Self.follow([entry], group, after: last)
                time = max(time, entry.time)
            }
        }
        let name = "\(group)-\(first).log"
        let path = directory + "/" + name
        try write(pages, to: path)
        let (size, crc) = try folder.read(path) { _ in }
        return .init(name: name, group: group.rawValue, first: first, last: last, timeMs: time, size: size, crc32c: crc)
    }

    /// Durably records that the log has every write acknowledged by `timeMs`, in milliseconds since 1970.
    /// - Throws: `file`, or `usage` if another process is appending.
    package func reaches(_ timeMs: UInt64) throws(BackupError) {
        try update { index throws(BackupError) in index.note(group.rawValue, reaches: timeMs) }
    }

    /// Changes `log.json` under a lock.
    private func update(_ body: (inout BackupLogIndex) throws(BackupError) -> Void) throws(BackupError) {
        let lock: any FileLock
        do throws(FileError) {
            try folder.fileSystem.createDirectory(directory)
            lock = try folder.fileSystem.lock(directory + "/LOCK")
        } catch {
            let isHeld = error.reason == .locked
            throw BackupError(
                isHeld ? .usage : .file,
                isHeld
                    ? "another 'kvctl snapshot log' is writing to \(folder.path): wait until it finishes" : "\(error)"
            )
        }
        defer { lock.release() }
        let manifest = try folder.manifestChecksum()
        var index = try folder.logIndex() ?? BackupLogIndex(manifest: manifest)
        try body(&index)
        try folder.replaceLogIndex(index)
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

    static func entries(_ page: [UInt8], _ group: GroupID) throws(BackupError) -> [Entry] {
        try decode(page.count, group) { () throws(DecodingError) in
            try page.withUnsafeBufferPointer { (bytes) throws(DecodingError) in
                try NodeLogRecord(.raftEntries, UnsafeRawBufferPointer(bytes))
            }
        }
    }

    /// Returns the last index and latest timestamp of the saved entries after `index`; `(index, 0)` if there are none.
    package func extent(after index: LogIndex) throws(BackupError) -> (last: LogIndex, time: UInt64) {
        var (last, time): (LogIndex, UInt64) = (index, 0)
        try forEachEntry(after: index) { entry throws(BackupError) in
            (last, time) = (entry.index, max(time, entry.time))
            return true
        }
        return (last, time)
    }

    /// Calls `body` with each verified entry after `index`, in log order, and stops if `body` returns false.
    package func forEachEntry(
        after index: LogIndex,
        _ body: (Entry) throws(BackupError) -> Bool
    ) throws(BackupError) {
        try forEachEntry(in: folder.logIndex()?.files ?? [], after: index, body)
    }

    func forEachEntry(
        in files: [BackupLogIndex.File],
        after index: LogIndex,
        _ body: (Entry) throws(BackupError) -> Bool
    ) throws(BackupError) {
        var next = index + 1
        var isOver = false
        for file in files where file.group == group.rawValue && !isOver {
            guard file.first <= next else {
                throw BackupError(
                    .damage,
                    "the saved log has a gap: entries \(next) to \(file.first - 1) are missing"
                )
            }
            let path = directory + "/" + file.name
            try check(file, path)
            var failure: BackupError?
            let contents: LogContents
            do throws(LogError) {
                contents = try LogReader.read(folder.fileSystem, path: path) { record in
                    guard failure == nil, !isOver else { return }
                    do throws(BackupError) {
                        let entries = try Self.decode(record.payload.count, group) { () throws(DecodingError) in
                            try NodeLogRecord(record.kind, record.payload)
                        }
                        for entry in entries where entry.index >= next && !isOver {
                            _ = try Self.follow([entry], group, after: next - 1)
                            next += 1
                            if try !body(entry) { isOver = true }
                        }
                    } catch { failure = error }
                }
            } catch {
                throw BackupError(.damage, "\(path): \(error)")
            }
            if let failure { throw failure }
            // The file was closed cleanly when it was saved, so a torn tail is damage.
            guard case .cleanEnd(_, isClosed: true) = contents.verdict else {
                throw BackupError(.damage, "\(path): \(contents.verdict)")
            }
        }
    }

    /// Checks that a log file exists, and has the size and checksum that `log.json` records.
    private func check(_ file: BackupLogIndex.File, _ path: String) throws(BackupError) {
        guard folder.fileSystem.exists(path) else {
            throw BackupError(
                .damage,
                "\(path), which \(BackupLogIndex.fileName) records, is missing: indexes \(file.first) to \(file.last) of the log"
            )
        }
        let (size, checksum) = try folder.read(path) { _ in }
        guard size == file.size, checksum == file.crc32c else {
            throw BackupError(
                .damage,
                "\(path) does not match its recorded checksum (\(size) bytes, \(file.size) expected): indexes \(file.first) to \(file.last) of the log"
            )
        }
    }

    private static func decode(
        _ size: Int,
        _ group: GroupID,
        _ read: () throws(DecodingError) -> NodeLogRecord
    ) throws(BackupError) -> [Entry] {
        let record: NodeLogRecord
        do throws(DecodingError) { record = try read() } catch {
            throw BackupError(.damage, "\(size) bytes of the log cannot be decoded: \(error)")
        }
        guard case .entries(let found, let entries) = record, found == group else {
            throw BackupError(.damage, "a record of the log holds something other than entries of group \(group)")
        }
        return entries
    }

    private static func follow(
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

package import KVBase
import KVEnvironment
import KVLog
import KVReplication
package import KVRequests
import KVShard

/// Reads the log files of a backup, and compares each file with its recorded checksum only once.
package final class SavedLog {
    private let folder: BackupFolder
    private let filesByGroup: [UInt32: [BackupLogIndex.File]]
    private var verifiedNames: Set<String> = []

    package init(_ folder: BackupFolder, _ files: [BackupLogIndex.File]) {
        self.folder = folder
        filesByGroup = Dictionary(grouping: files, by: \.group)
    }

    /// The groups that have files, in ascending order.
    package var groups: [UInt32] { filesByGroup.keys.ordered() }

    /// A group's files, in log order.
    package func files(of group: UInt32) -> [BackupLogIndex.File] { filesByGroup[group] ?? [] }

    package func cursor(of group: UInt32, after index: LogIndex) -> LogCursor {
        LogCursor(self, group, files(of: group).drop { $0.last <= index }, after: index)
    }

    /// The splits and steps of shard moves in a file, which is read only if it may have any.
    package func orders(in file: BackupLogIndex.File) throws(BackupError) -> [LoggedOrder] {
        guard file.hasMoves != false else { return [] }
        let cursor = LogCursor(self, file.group, [file], after: file.first - 1)
        var orders: [LoggedOrder] = []
        while let entry = try cursor.next() {
            if let order = LoggedOrder(entry, of: file.group) { orders.append(order) }
        }
        return orders
    }

    /// The splits and steps of shard moves in all files.
    package func orders() throws(BackupError) -> [LoggedOrder] {
        var orders: [LoggedOrder] = []
        for file in groups.flatMap(files(of:)) { orders += try self.orders(in: file) }
        return orders
    }

    fileprivate func path(of file: BackupLogIndex.File) -> String { folder.path + "/log/" + file.name }

    /// Opens a file, if it has the size and checksum that `log.json` records.
    fileprivate func open(_ file: BackupLogIndex.File) throws(BackupError) -> LogSegmentReader {
        let (path, range) = (path(of: file), "indexes \(file.first) to \(file.last) of the log")
        if !verifiedNames.contains(file.name) {
            guard folder.fileSystem.exists(path) else {
                throw BackupError(.damage, "\(path), which \(BackupLogIndex.fileName) records, is missing: \(range)")
            }
            let (size, checksum) = try folder.read(path) { _ in }
            guard size == file.size, checksum == file.crc32c else {
                throw BackupError(
                    .damage,
                    "\(path) does not match its recorded checksum (\(size) bytes, \(file.size) expected): \(range)"
                )
            }
            verifiedNames.insert(file.name)
        }
        do throws(FileError) { return try LogSegmentReader(folder.fileSystem.open(path, .read)) } catch {
            throw BackupError(error)
        }
    }
}

/// Yields one group's verified entries in log order, and keeps one record of them in memory.
package final class LogCursor {
    private let log: SavedLog
    private let group: GroupID
    /// The files that have not been read to their end.
    private var files: ArraySlice<BackupLogIndex.File>
    private var reader: LogSegmentReader?
    private var entries: ArraySlice<Entry> = []
    private var last: LogIndex

    fileprivate init(_ log: SavedLog, _ group: UInt32, _ files: ArraySlice<BackupLogIndex.File>, after last: LogIndex) {
        (self.log, self.group, self.files, self.last) = (log, GroupID(group), files, last)
    }

    /// The next entry; nil at the end of the saved log.
    package func next() throws(BackupError) -> Entry? {
        while entries.isEmpty {
            guard let file = files.first else { return nil }
            try readRecord(of: file)
        }
        let entry = entries.removeFirst()
        last = try RetainedLog.follow([entry], group, after: last)
        return entry
    }

    private func readRecord(of file: BackupLogIndex.File) throws(BackupError) {
        guard let reader else {
            guard file.first - 1 <= last else {
                throw BackupError(
                    .damage,
                    "the saved log of group \(group) has a gap: entries \(last + 1) to \(file.first - 1) are missing"
                )
            }
            reader = try log.open(file)
            return
        }
        if reader.next() {
            guard reader.kind != .header else { return }
            entries = try RetainedLog.entries(reader.kind, reader.payload, group).drop { $0.index <= last }
            return
        }
        // The file was closed cleanly when it was saved, so a torn tail is damage.
        guard case .cleanEnd(_, isClosed: true) = reader.verdict else {
            throw BackupError(.damage, "\(log.path(of: file)): \(reader.verdict.map { "\($0)" } ?? "unreadable")")
        }
        guard last == file.last else {
            throw BackupError(.damage, "\(log.path(of: file)) ends at index \(last), \(file.last) expected")
        }
        (self.reader, files) = (nil, files.dropFirst())
    }
}

/// A split or a step of a shard move, with its place in a group's log.
package struct LoggedOrder: Equatable {
    package let group: UInt32
    package let index: LogIndex
    package let term: Term
    package let timeMs: UInt64
    let shard: UInt32
    package let epoch: Epoch
    package let step: ShardOrder

    /// Returns nil for any other entry.
    init?(_ entry: Entry, of group: UInt32) {
        guard entry.kind == .commands, let order = ShardOrderEntry(entry.payload) else { return nil }
        (self.group, index, term, timeMs) = (group, entry.index, entry.term, entry.time)
        (shard, epoch, step) = (order.shard.rawValue, order.epoch, order.order)
    }

    var split: ShardSplit? {
        if case .split(let split, _) = step { split } else { nil }
    }

    /// The group from which an *adopt* takes the shard; nil for the other steps.
    var source: UInt32? {
        if case .adopt(let source, _, _) = step { source.rawValue } else { nil }
    }
}

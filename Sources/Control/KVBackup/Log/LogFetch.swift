package import KVAdminModel
package import KVBase

/// Appends one group's newer entries to a backup.
///
/// The caller does the fetching:
///
///     while let index = fetch.nextRead { try fetch.add(readLog(group, from: index)) }
///
/// If the backup knows nothing of the group, the fetch starts at the oldest entry that the nodes have. It then saves
/// nothing until a shard arrives in the group.
package struct LogFetch {
    /// Each file is assembled in memory.
    private static let fileBytesMax = 64 << 20

    private let log: RetainedLog
    private let group: UInt32
    private let startedMs: UInt64
    private let recoveries: UInt64
    /// The term of the entry at which the saved log ends; nil if that entry is in a log file.
    private let capturedTerm: Term?
    private let folder: BackupFolder
    /// The candidates for the oldest usable index, until it is found.
    private var search: ClosedRange<LogIndex>?
    /// The index to read up to: the end of the group's log when it was first read.
    private var goal: LogIndex?
    private var pages: [[UInt8]] = []
    private var savedIndex: LogIndex = 0
    private var readIndex: LogIndex = 0
    private var isComplete = false
    /// The index after which this fetch saves entries; nil if the backup has no use for the group's log so far.
    package private(set) var from: LogIndex?

    /// The last saved index.
    package var last: LogIndex { savedIndex }

    /// Starts after the saved log's end.
    ///
    /// `term` and `applied` are the highest among the group's replicas. `startedMs` is a time before the first read.
    /// - Throws: `usage` if the group was recovered after the saved log's end.
    package init(
        _ group: UInt32,
        term: Term,
        applied: LogIndex,
        into folder: BackupFolder,
        startedMs: UInt64
    ) throws(BackupError) {
        (log, self.group, self.startedMs) = (RetainedLog(folder, group), group, startedMs)
        let files = try folder.logIndex()?.files(of: group) ?? []
        let captured = try folder.manifest().groups.first { $0.group == group }
        (self.folder, capturedTerm) = (folder, files.isEmpty ? captured?.term : nil)
        var savedTerm = captured?.term
        if savedTerm == nil, let file = files.last {
            savedTerm = try SavedLog(folder, [file]).cursor(of: group, after: file.last - 1).next()?.term
        }
        recoveries = RecoveryTerms.recoveries(before: savedTerm ?? term)
        from = files.last?.last ?? captured?.index
        (savedIndex, readIndex) = (from ?? 0, from ?? 0)
        if from == nil { search = 1...min(applied, .max - 1) + 1 }
        try checkContinues(term)
    }

    /// Compares the saved log's last entry with the nodes' entry; `piece` is their log from the index `last` on.
    ///
    /// A cluster that was started from copies of the data directories has the same id, but writes other entries.
    /// - Precondition: `from` is at least 1, and nothing was added yet.
    /// - Throws: `usage` if the nodes' log does not continue the saved log.
    package func checkOverlap(with piece: LogPiece) throws(BackupError) {
        var isSame = piece.applied >= last
        if !piece.bytes.isEmpty, let entry = try RetainedLog.entries(piece.bytes, GroupID(group)).first {
            if let capturedTerm {
                isSame = entry.term == capturedTerm
            } else {
                let saved = SavedLog(folder, try folder.logIndex()?.files(of: group) ?? [])
                isSame = try saved.cursor(of: group, after: last - 1).next()?.checksum == entry.checksum
            }
        }
        guard !isSame else { return }
        throw BackupError(
            .usage,
            "the nodes lack entry \(last) of group \(group) as the backup has it, so they or the backup come from a copy"
                + " of the data directories; make a new backup with 'kvctl snapshot save'"
        )
    }

    /// The index from which to read next; nil once the log is saved.
    package var nextRead: LogIndex? {
        guard let search else { return isComplete ? nil : readIndex + 1 }
        // A new group usually still has its whole log.
        return search.lowerBound == 1 ? 1 : search.lowerBound + (search.upperBound - search.lowerBound) / 2
    }

    /// Whether the caller may answer `nextRead` with nil.
    package var isSearching: Bool { search != nil }

    /// Takes the answer to `nextRead`; nil means that no replica has that index any more.
    package mutating func add(_ piece: LogPiece?) throws(BackupError) {
        if let search, let index = nextRead { return try narrow(search, at: index, piece) }
        guard let piece, !piece.bytes.isEmpty || readIndex >= piece.applied else {
            throw BackupError(
                .usage,
                "the nodes supplied the log of group \(group) only through index \(readIndex); try again"
            )
        }
        goal = goal ?? piece.applied
        if !piece.bytes.isEmpty { try take(piece.bytes) }
        isComplete = readIndex >= goal ?? 0
        guard isComplete || pages.reduce(0, { $0 + $1.count }) >= Self.fileBytesMax else { return }
        try log.append(from: savedIndex + 1, behind: savedIndex, pages)
        (savedIndex, pages) = (readIndex, [])
        if isComplete, from != nil { try log.reaches(startedMs) }
    }

    private mutating func narrow(
        _ range: ClosedRange<LogIndex>,
        at index: LogIndex,
        _ piece: LogPiece?
    ) throws(BackupError) {
        var isUsable = piece != nil
        // A replay cannot continue across a forced recovery, so the entries before the recovery are of no use.
        if let piece, !piece.bytes.isEmpty, let first = try RetainedLog.entries(piece.bytes, GroupID(group)).first {
            isUsable = RecoveryTerms.recoveries(before: first.term) >= recoveries
        }
        let (lower, upper) = isUsable ? (range.lowerBound, index) : (index + 1, range.upperBound)
        search = lower < upper ? lower...upper : nil
        (savedIndex, readIndex) = (upper - 1, upper - 1)
    }

    private mutating func take(_ page: [UInt8]) throws(BackupError) {
        let entries = try RetainedLog.entries(page, GroupID(group))
        readIndex = try RetainedLog.follow(entries, GroupID(group), after: readIndex)
        if let last = entries.last { try checkContinues(last.term) }
        if from == nil, entries.contains(where: { LoggedOrder($0, of: group)?.source != nil }) { from = savedIndex }
        if from == nil { savedIndex = readIndex } else { pages.append(page) }
    }

    private func checkContinues(_ term: Term) throws(BackupError) {
        guard RecoveryTerms.recoveries(before: term) > recoveries else { return }
        throw BackupError(
            .usage,
            "group \(group) was recovered, so its log no longer continues this backup;"
                + " make a new backup with 'kvctl snapshot save'"
        )
    }
}

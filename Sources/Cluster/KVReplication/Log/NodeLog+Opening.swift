package import KVBase
package import KVEnvironment
package import KVLog
package import KVRaft

/// The truncation point in a group's manifest; all entries up to and including this point are flushed to the tablets.
package struct ManifestTruncation: Equatable, Sendable {
    package var point: TruncationPoint
    /// Whether the truncation point comes from an installed snapshot.
    ///
    /// If so, a log that ends before the point is obsolete, not damaged.
    package var isInstalled: Bool

    package init(_ point: TruncationPoint, isInstalled: Bool = false) {
        self.point = point
        self.isInstalled = isInstalled
    }
}

/// The state of a node's log when it was opened.
package struct RecoveredLog: Sendable {
    package struct Group: Sendable, Equatable {
        /// The term, vote and commit index.
        ///
        /// After a truncation or a snapshot, the commit index may be beyond the log's last entry.
        package var hardState: HardState
        /// Where the log begins.
        package var truncation: TruncationPoint
        /// The index of the last entry, or of the truncation point if the log is empty.
        package var lastIndex: LogIndex
        /// The term at `lastIndex`.
        package var lastTerm: Term
    }

    /// The groups that the log knows of.
    package var groups: [GroupID: Group]
    /// How the log ended.
    package var verdict: LogVerdict
    /// The segments that were read.
    package var segments: [LogSegment]

    /// The position at which a torn tail was removed, if any.
    package var tornTail: LogLocation? {
        if case .tornTail(let location) = verdict { location } else { nil }
    }
}

extension NodeLog {
    /// Opens or creates the log in `directory`, replays it, starts a new segment and returns the recovered state.
    ///
    /// `truncations` holds the truncation point from each group's manifest. A group's log may disagree with that point,
    /// by ending before it or by having a different term at its index. If the point comes from a snapshot, this means
    /// that installing the snapshot was interrupted, and the group's entries are discarded. Otherwise it means that
    /// entries were lost, possibly after they were acknowledged.
    /// - Throws: `damaged` if the log cannot be trusted (every group on this node stops voting), `foreign`,
    ///   `unsupportedVersion`, `file`, `segmentUnavailable`.
    package static func open(
        _ fileSystem: any FileSystem,
        directory: String,
        identity: [UInt8],
        home: any Scheduler,
        thread: any Scheduler,
        pool: any WorkerPool,
        options: NodeLogOptions = NodeLogOptions(),
        truncations: [GroupID: ManifestTruncation] = [:]
    ) throws(LogError) -> (log: NodeLog, recovered: RecoveredLog) {
        try prepareDirectory(fileSystem, directory)
        var replay = LogReplay()
        let contents = try LogReader.readSegments(fileSystem, directory: directory, identity: identity) {
            (record) throws(LogError) in try replay.take(record, directory)
        }
        guard contents.verdict.isUsable else { throw .damaged(contents.verdict) }
        if let backup = try backupOfTruncatedSegment(fileSystem, directory) {
            throw .damaged(contents.verdict.lost(.truncatedByHand(backup: backup)))
        }
        replay.segments.adopt(contents)
        if let loss = replay.loss(truncations, contents.segments) { throw .damaged(contents.verdict.lost(loss)) }
        let voided = replay.apply(truncations.mapValues(\.point))
        for group in replay.groups.keys { replay.groups[group]?.completeTerm() }

        let reference = WeakNodeLog()
        let preparer = SegmentPreparer(
            fileSystem,
            directory: directory,
            segmentBytes: options.segmentBytes,
            spareBytes: options.spareBytes,
            pool: pool,
            bytesToLeave: options.bytesToLeave
        ) { error in
            home.execute { reference.log?.preparerChanged(error) }
        }
        let writer = try LogWriter.open(
            fileSystem,
            directory: directory,
            identity: identity,
            segmentBytes: options.segmentBytes,
            after: contents,
            preparer: preparer,
            bypassesCache: true
        )
        // The writer must not start new segments automatically. The log thread starts them, because every segment must
        // begin with the state of all groups.
        writer.rollsByItself = false
        writer.waitsForRoom = true
        let states = replay.groups.mapValues { GroupLogState(hardState: $0.hardState, truncation: $0.truncation) }
        try writer.append(.segmentState, NodeLogFormat.encodeSegmentState(states))
        for group in voided.ordered() {
            let truncation = replay.groups[group]?.truncation ?? TruncationPoint()
            try writer.append(.raftReset, NodeLogFormat.encodeReset(group, truncation))
            replay.segments.forget(group)
        }
        try writer.sync()
        replay.segments.begin(writer.number, start: writer.start, capacity: writer.segmentBytes)
        replay.segments.opened(writer.number)
        replay.segments.extend(to: writer.position)

        let log = NodeLog(
            fileSystem: fileSystem,
            directory: directory,
            home: home,
            pool: pool,
            options: options,
            preparer: preparer,
            groups: replay.groups,
            segments: replay.segments
        )
        reference.log = log
        log.start(thread: thread, writer: writer, states: states)
        let groups = replay.groups.mapValues(\.recovered)
        return (log, RecoveredLog(groups: groups, verdict: contents.verdict, segments: contents.segments))
    }

    /// The backup file left by a manual truncation of the log, if any.
    ///
    /// After such a truncation, this node's vote could elect a leader that lacks acknowledged writes.
    private static func backupOfTruncatedSegment(
        _ fileSystem: any FileSystem,
        _ directory: String
    ) throws(LogError) -> String? {
        do throws(FileError) { return LogFormat.backup(in: try fileSystem.list(directory)) } catch {
            throw .file(error)
        }
    }

    /// Creates the directory durably, and removes unfinished files.
    private static func prepareDirectory(_ fileSystem: any FileSystem, _ directory: String) throws(LogError) {
        do throws(FileError) {
            try fileSystem.createDurableDirectory(directory)
            for name in try fileSystem.list(directory) where name.hasSuffix(LogFormat.temporarySuffix) {
                try fileSystem.remove(directory + "/" + name)
            }
            try fileSystem.synchronizeDirectory(directory)
        } catch {
            throw .file(error)
        }
    }
}

/// Lets the callback of the segment preparer refer to the `NodeLog`, which does not exist yet when the preparer is
/// created.
// SENDABLE: written once, before `open` returns; read on the home scheduler, later.
private final class WeakNodeLog: @unchecked Sendable {
    weak var log: NodeLog?
}

/// Rebuilds the groups' indexes from the log's records, in order.
struct LogReplay {
    var groups: [GroupID: GroupLogIndex] = [:]
    var segments = NodeLogSegments()

    mutating func take(_ record: LogRecord, _ directory: String) throws(LogError) {
        if segments.segments.last?.number != record.location.number {
            segments.begin(record.location.number, start: record.location.position)
        }
        do throws(DecodingError) {
            try apply(record)
        } catch {
            let path = directory + "/" + LogFormat.segmentName(record.location.number)
            let location = LogLocation(path: path, offset: record.location.offset, position: record.location.position)
            throw .damaged(.corruption(location, provenDurableThrough: record.location.position, .badRecord))
        }
    }

    private mutating func apply(_ record: LogRecord) throws(DecodingError) {
        // `NodeLogRecord` would copy the entries' payloads, which the index does not need.
        guard record.kind != .raftEntries else { return try indexEntries(of: record) }
        switch try NodeLogRecord(record.kind, record.payload) {
        case .entries: break
        case .state(let group, let state): groups[group, default: GroupLogIndex()].set(state)
        case .segmentState(let states):
            for (group, state, truncation) in states {
                groups[group, default: GroupLogIndex()].set(state)
                groups[group, default: GroupLogIndex()].advance(to: truncation)
            }
        case .reset(let group, let truncation):
            groups[group, default: GroupLogIndex()].begin(after: truncation)
            segments.forget(group)
        case .forgotten(let group):
            groups[group] = nil
            segments.forget(group)
        }
    }

    private mutating func indexEntries(of record: LogRecord) throws(DecodingError) {
        var run = try EntryRun(record.payload)
        var terms: [(first: LogIndex, term: Term)] = []
        while let (header, _) = try run.next() {
            if terms.last?.term != header.term { terms.append((first: header.index, term: header.term)) }
        }
        let replaced = groups[run.group, default: GroupLogIndex()]
            .append(first: run.first, last: run.last, terms: terms, at: record.location)
        segments.note(run.group, last: run.last, in: record.location.number, replacing: replaced)
    }

    /// Compares the log with the groups' manifests to detect lost entries; nil if nothing is lost.
    func loss(_ truncations: [GroupID: ManifestTruncation], _ segments: [LogSegment]) -> LogDamage? {
        for (group, known) in truncations.ordered(by: { $0.key < $1.key }) {
            if let loss = Self.loss(group, groups[group] ?? GroupLogIndex(), known, segments) { return loss }
        }
        return nil
    }

    /// Detects lost entries in one group's log; nil if nothing is lost.
    ///
    /// A log that ends before its truncation point has normally lost data. The exception is an idle group, whose
    /// entries may all have been dropped with old segments. So an empty log counts as a loss only if no segment was
    /// ever dropped.
    static func loss(
        _ group: GroupID,
        _ index: GroupLogIndex,
        _ known: ManifestTruncation,
        _ segments: [LogSegment]
    ) -> LogDamage? {
        guard !known.isInstalled, known.point.index > 0 else { return nil }
        let hasEntries = index.lastIndex > index.truncation.index
        let isWhole = segments.first.map { $0.number == 1 } ?? true
        if index.lastIndex < known.point.index, hasEntries || isWhole {
            return .missingEntries(group: group.rawValue, last: index.lastIndex, expected: known.point.index)
        }
        if let term = index.term(at: known.point.index), term != 0, term != known.point.term {
            return .otherTerm(group: group.rawValue, index: known.point.index, expected: known.point.term, found: term)
        }
        return nil
    }

    /// Applies the manifests' truncation points; returns the groups whose entries were discarded.
    mutating func apply(_ truncations: [GroupID: TruncationPoint]) -> Set<GroupID> {
        var voided: Set<GroupID> = []
        for (group, truncation) in truncations {
            var index = groups[group] ?? GroupLogIndex()
            let known = index.term(at: truncation.index) ?? 0
            let isOther = known != 0 && known != truncation.term
            if index.lastIndex < truncation.index || isOther {
                index.begin(after: truncation)
                voided.insert(group)
            } else {
                index.advance(to: truncation)
            }
            groups[group] = index
        }
        return voided
    }
}

extension LogVerdict {
    /// Changes the verdict to `corruption`; used when the log is known to have lost entries.
    func lost(_ damage: LogDamage) -> LogVerdict {
        switch self {
        case .cleanEnd(let location, _), .tornTail(let location):
            .corruption(location, provenDurableThrough: location.position, damage)
        default: self
        }
    }
}

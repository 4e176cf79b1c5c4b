package import KVBase
package import KVEnvironment
package import KVLog
package import KVRaft

/// Through where a group's manifest says that its tablets hold everything.
package struct ManifestTruncation: Equatable, Sendable {
    /// The place.
    package var point: TruncationPoint
    /// Whether a snapshot that was installed made it so: then the log may end before it, and is void.
    package var isInstalled: Bool

    /// A cut.
    package init(_ point: TruncationPoint, isInstalled: Bool = false) {
        self.point = point
        self.isInstalled = isInstalled
    }
}

/// What a node's log held when it was opened.
package struct RecoveredLog: Sendable {
    /// What one group's log held.
    package struct Group: Sendable, Equatable {
        /// Term, vote and commit; the commit may be past the last entry where entries were cut or a snapshot came.
        package var hardState: HardState
        /// Where the log begins.
        package var truncation: TruncationPoint
        /// The last entry's index; the cut's where there is none.
        package var lastIndex: LogIndex
        /// The last entry's term; the cut's where there is none.
        package var lastTerm: Term
    }

    /// The groups that the log knows of.
    package var groups: [GroupID: Group]
    /// How the log ended.
    package var verdict: LogVerdict
    /// The segments that were read.
    package var segments: [LogSegment]

    /// Where a tail was cut: no group on this node votes until it has met its leader's log.
    ///
    /// Nil where none was.
    package var tornTail: LogLocation? {
        if case .tornTail(let location) = verdict { location } else { nil }
    }
}

extension NodeLog {
    /// Opens the log in `directory`, made if absent: reads all of it, begins a new segment and returns what was found.
    ///
    /// `truncations` are those of the groups' manifests. Where a group's log ends before its manifest's cut, or has another term there, and a
    /// snapshot made that cut, its installation was under way: the log of that group is voided. Where no snapshot did, the cut was in
    /// the log once: entries are lost, and ones behind it that were acknowledged may be.
    /// - Throws: `damaged` where the log cannot be believed (every group on this node stops voting), `foreign`,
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
        // Each new segment begins with a record of the log's own.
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
            segments: replay.segments,
            events: NodeLogEvents()
        )
        reference.log = log
        log.start(thread: thread, writer: writer, states: states)
        let groups = replay.groups.map { group, index in
            (
                group,
                RecoveredLog.Group(
                    hardState: index.hardState,
                    truncation: index.truncation,
                    lastIndex: index.lastIndex,
                    lastTerm: index.lastTerm
                )
            )
        }
        let recovered = RecoveredLog(
            groups: Dictionary(uniqueKeysWithValues: groups),
            verdict: contents.verdict,
            segments: contents.segments
        )
        return (log, recovered)
    }

    /// What somebody cut off the log; without it this node might elect a leader that lacks acknowledged writes.
    private static func backupOfTruncatedSegment(
        _ fileSystem: any FileSystem,
        _ directory: String
    ) throws(LogError) -> String? {
        do throws(FileError) { return LogFormat.backup(in: try fileSystem.list(directory)) } catch {
            throw .file(error)
        }
    }

    /// Makes the directory durable and removes files that were in the making.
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

/// Lets the preparer's callback name the log that is made after it.
// SENDABLE: written once, before `open` returns; read on the home scheduler, later.
private final class WeakNodeLog: @unchecked Sendable {
    weak var log: NodeLog?
}

/// Puts what the records say together, in their order.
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

    mutating func apply(_ record: LogRecord) throws(DecodingError) {
        var reader = ByteReader(record.payload)
        switch record.kind {
        case .raftEntries:
            var run = try EntryRun(record.payload)
            var terms: [(first: LogIndex, term: Term)] = []
            while let (header, _) = try run.next() {
                if terms.last?.term != header.term { terms.append((first: header.index, term: header.term)) }
            }
            let replaced = groups[run.group, default: GroupLogIndex()]
                .append(first: run.first, last: run.last, terms: terms, at: record.location)
            segments.note(run.group, last: run.last, in: record.location.number, replacing: replaced)
        case .raftState:
            let (group, state) = try NodeLogFormat.decodeState(&reader)
            groups[group, default: GroupLogIndex()].set(state)
        case .segmentState:
            for (group, state) in try NodeLogFormat.decodeSegmentState(&reader) {
                groups[group, default: GroupLogIndex()].set(state.hardState)
                groups[group, default: GroupLogIndex()].advance(to: state.truncation)
            }
        case .raftReset:
            let group = GroupID(try reader.readLittleEndian())
            groups[group, default: GroupLogIndex()].begin(after: try NodeLogFormat.decodeTruncationPoint(&reader))
            segments.forget(group)
        case .raftForgotten:
            let group = GroupID(try reader.readLittleEndian())
            groups[group] = nil
            segments.forget(group)
        default:
            throw .invalid(offset: 0, what: "\(record.kind) in a node's log")
        }
        guard reader.isAtEnd || record.kind == .raftEntries else {
            throw .invalid(offset: reader.offset, what: "\(reader.remaining) bytes too many")
        }
    }

    /// What the log lost, by the word of the groups' manifests; nil where it holds what it has to.
    func loss(_ truncations: [GroupID: ManifestTruncation], _ segments: [LogSegment]) -> LogDamage? {
        for (group, known) in truncations.ordered(by: { $0.key < $1.key }) {
            if let loss = Self.loss(group, groups[group] ?? GroupLogIndex(), known, segments) { return loss }
        }
        return nil
    }

    /// What the log of a group lost.
    ///
    /// Segments go once every cut is past them, so a group that rests may have no entry left, and its cut is past all that the log says
    /// of it. Where it has one, all later ones are there too; and where no segment ever went, all are.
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

    /// Brings the groups to their manifests' cuts; returns those whose entries are void.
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
    /// The verdict over a log that ends like this although more was in it.
    func lost(_ damage: LogDamage) -> LogVerdict {
        guard case .cleanEnd(let location, _) = self else {
            guard case .tornTail(let location) = self else { return self }
            return .corruption(location, provenDurableThrough: location.position, damage)
        }
        return .corruption(location, provenDurableThrough: location.position, damage)
    }
}

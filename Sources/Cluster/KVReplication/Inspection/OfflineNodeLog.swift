package import KVBase
package import KVEnvironment
package import KVLog
package import KVRaft

/// A decoded record of the log that all groups share.
package enum NodeLogRecord: Sendable {
    /// Consecutive entries, which replace the group's log from their first index on.
    case entries(GroupID, [Entry])
    /// Term, vote and commit.
    case state(GroupID, HardState)
    /// Each group's state at the start of the segment.
    case segmentState([(group: GroupID, state: HardState, truncation: TruncationPoint)])
    /// The group's log restarts after the truncation point; all its earlier entries are invalid.
    case reset(GroupID, TruncationPoint)
    /// The group's replica was deleted, so all earlier records of the group are void.
    case forgotten(GroupID)

    /// Decodes a record.
    /// - Throws: if the bytes are malformed, or the kind does not belong in a node's log.
    package init(_ kind: LogRecordKind, _ payload: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(payload)
        switch kind {
        case .raftEntries:
            var run = try EntryRun(payload)
            var entries: [Entry] = []
            while let (header, bytes) = try run.next() { entries.append(header.entry(with: bytes)) }
            self = .entries(run.group, entries)
            return
        case .raftState:
            let (group, state) = try NodeLogFormat.decodeState(&reader)
            self = .state(group, state)
        case .segmentState:
            self = .segmentState(
                try NodeLogFormat.decodeSegmentState(&reader).map { ($0.0, $0.1.hardState, $0.1.truncation) }
            )
        case .raftReset:
            let group = GroupID(try reader.readLittleEndian())
            self = .reset(group, try NodeLogFormat.decodeTruncationPoint(&reader))
        case .raftForgotten: self = .forgotten(GroupID(try reader.readLittleEndian()))
        default: throw .invalid(offset: 0, what: "\(kind) in a node's log")
        }
        guard reader.isAtEnd else {
            throw .invalid(offset: reader.offset, what: "\(reader.remaining) bytes too many")
        }
    }
}

/// A read-only view of a node's log files, for offline tools.
///
/// Records after the first damage are not included.
package struct OfflineNodeLog: Sendable {
    /// The state of each group's log, as a node would recover it at startup.
    package let groups: [GroupID: RecoveredLog.Group]
    /// The log's segment files, and whether the log ends cleanly, with a torn write, or with damage.
    package let contents: LogContents
    private let indexes: [GroupID: GroupLogIndex]
    private let fileSystem: any FileSystem
    private let directory: String

    /// The identity bytes in the segment headers of this node's log.
    package static func identity(_ node: NodeIdentity) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: node.logCluster.high)
        bytes.append(littleEndian: node.logCluster.low)
        bytes.append(littleEndian: node.node.rawValue)
        bytes.append(littleEndian: node.incarnation.rawValue)
        return bytes
    }

    /// Reads the log in `directory` up to its end or its first damage; `truncations` come from the groups' manifests.
    ///
    /// - Throws: `foreign`, `unsupportedVersion`, or `damaged` for an invalid record.
    package init(
        _ fileSystem: any FileSystem,
        directory: String,
        identity: [UInt8]? = nil,
        truncations: [GroupID: TruncationPoint] = [:]
    ) throws(LogError) {
        var replay = LogReplay()
        let contents = try LogReader.readSegments(fileSystem, directory: directory, identity: identity) {
            (record) throws(LogError) in try replay.take(record, directory)
        }
        _ = replay.apply(truncations)
        self.contents = contents
        self.fileSystem = fileSystem
        self.directory = directory
        indexes = replay.groups
        groups = replay.groups.mapValues(\.recovered)
    }

    /// Compares a group's log with its manifest to detect lost entries; nil if nothing is lost.
    package func loss(_ group: GroupID, _ truncation: ManifestTruncation) -> LogDamage? {
        LogReplay.loss(group, indexes[group] ?? GroupLogIndex(), truncation, contents.segments)
    }

    /// Calls `body` with a group's current entries from `low` through `high`, until it returns false.
    /// - Throws: `unavailable` if the log does not hold `low`; `damaged`, `file`.
    package func forEachEntry(
        _ group: GroupID,
        from low: LogIndex,
        through high: LogIndex,
        _ body: (Entry) throws(LogReadError) -> Bool
    ) throws(LogReadError) {
        guard low <= high else { return }
        guard let index = indexes[group],
            let plan = EntryReadPlan(
                fileSystem,
                directory: directory,
                group: group,
                index: index,
                from: low,
                to: high == .max ? high : high + 1
            )
        else { throw .unavailable(low) }
        try plan.forEachEntry(body)
    }
}

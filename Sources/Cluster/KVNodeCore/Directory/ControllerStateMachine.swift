package import KVBase
package import KVController
import KVRaft
package import KVReplication
package import KVRequests
package import KVService
import KVShard
import KVStorage

/// The state machine of group 0, which stores the cluster's metadata and users as rows of one tablet.
///
/// Each command rewrites whole rows. Flushes, replay, log truncation and snapshots therefore work as in every other
/// group.
package final class ControllerStateMachine: GroupStateMachine {
    private static let row = TabletRows.internalKey(ControllerState.Row.controller.rawValue)
    private static let shardsRow = TabletRows.internalKey(ControllerState.Row.shards.rawValue)
    private static let placementRow = TabletRows.internalKey(ControllerState.Row.placement.rawValue)
    private static let changesRow = TabletRows.internalKey(ControllerState.Row.changes.rawValue)
    private static let evictionRow = TabletRows.internalKey(ControllerState.Row.eviction.rawValue)
    private static let recordsRow = TabletRows.internalKey(ControllerState.Row.records.rawValue)
    private static let splitsRow = TabletRows.internalKey(ControllerState.Row.splits.rawValue)
    private static let zonesRow = TabletRows.internalKey(ControllerState.Row.zones.rawValue)
    private static let accessRow = TabletRows.internalKey(AccessFormat.rowName)
    private static let manyGroups = 32
    private static let entriesPerFlush: LogIndex = 64

    private var hosted: HostedTablet
    private let supportedLevel: UInt32
    private let plantedBugs: PlantedBugs
    package private(set) var state: ControllerState {
        didSet { hasFurtherGroups = state.hasFurtherGroups }
    }
    /// Kept for the path of a request, where reading it from `state` would copy the whole state.
    package private(set) lazy var hasFurtherGroups = state.hasFurtherGroups
    package private(set) var access = AccessState()
    /// Called after each change.
    package var onChange: (() -> Void)?
    /// Called after each change of users.
    package var onAccessChange: (() -> Void)?

    /// Loads the state from the tablet.
    ///
    /// - Throws: if a row cannot be read, or the cluster's feature level is not supported.
    init(_ hosted: HostedTablet, supportedLevel: UInt32, plantedBugs: PlantedBugs) throws {
        self.plantedBugs = plantedBugs
        self.hosted = hosted
        self.supportedLevel = supportedLevel
        state = ControllerState()
        try load()
    }

    private func load() throws {
        if let stored = try stored(Self.row) { state = try stored.withUnsafeBytes { try ControllerState($0) } }
        // Check the feature level first, because the other rows may have a newer format.
        try check(state.featureLevel)
        if let stored = try stored(Self.splitsRow) { try stored.withUnsafeBytes { try state.takeSplits($0) } }
        if let stored = try stored(Self.shardsRow) { try stored.withUnsafeBytes { try state.takeShards($0) } }
        if let stored = try stored(Self.placementRow) { try stored.withUnsafeBytes { try state.takePlacement($0) } }
        if let stored = try stored(Self.zonesRow) { try stored.withUnsafeBytes { try state.takeZones($0) } }
        if let stored = try stored(Self.changesRow) { try stored.withUnsafeBytes { try state.takeRetention($0) } }
        if let stored = try stored(Self.evictionRow) { try stored.withUnsafeBytes { try state.takeEviction($0) } }
        if let stored = try stored(Self.recordsRow) { try stored.withUnsafeBytes { try state.takeRecords($0) } }
        if let stored = try stored(Self.accessRow) { access = try stored.withUnsafeBytes { try AccessState($0) } }
    }

    private func check(_ level: UInt32) throws {
        if level > supportedLevel { throw ApplyError.newerFeatureLevel(level, supported: supportedLevel) }
    }

    private func stored(_ row: [UInt8]) throws -> [UInt8]? {
        try row.withUnsafeBytes { key in
            try hosted.tablet.get(key, memoryOnly: false) { result in
                if case .found(let bytes) = result { Array(bytes) } else { nil }
            }
        }
    }

    package var tablets: [HostedTablet] { [hosted] }

    /// The part of the state that backups hold.
    package var savedState: SavedClusterState {
        var saved = SavedClusterState()
        (saved.access, saved.eviction) = (access, state.eviction.rules)
        saved.settings = state.records[StoredSettings.recordName].bytes
        return saved
    }

    package func replace(_ tablets: [HostedTablet]) throws {
        guard let first = tablets.first else { throw NodeError("a snapshot of group 0 has no tablet") }
        hosted = first
        state = ControllerState()
        access = AccessState()
        try load()
        onChange?()
        onAccessChange?()
    }

    /// The index of the last command applied to `state`; nodes compare it to tell whose state is newer.
    package var appliedIndex: LogIndex { hosted.tablet.mark.appliedIndex }

    package var loggedTime: UInt64 { hosted.tablet.mark.loggedTime }

    /// Does nothing, because the one tablet of group 0 stores the time of every command.
    package func advanceTime(to time: UInt64) {}

    package func check(_ command: [UInt8]) throws {
        try command.withUnsafeBytes { bytes in
            if command.first == AccessFormat.commandNumber {
                _ = try AccessCommand(bytes)
            } else {
                _ = try ControllerCommand(bytes)
            }
        }
    }

    package func apply(_ entry: Entry, wantsReplies: Bool, reply: (Int, borrowing Reply) -> Void) throws -> ApplyOutcome
    {
        guard entry.index > hosted.tablet.mark.appliedIndex else { return .done }
        if entry.payload.first == AccessFormat.commandNumber {
            try applyAccess(entry, reply)
            return .done
        }
        let command = try entry.payload.withUnsafeBytes { try ControllerCommand($0) }
        let level = command.raisedLevel
        if let level { try check(level) }
        // Update `state` only after the write succeeds, because the entry is retried if the memtables are full.
        var next = state
        let outcome = next.apply(command, plantedBugs: plantedBugs)
        let rows = outcome == .applied ? next.rows.map { (TabletRows.internalKey($0.rawValue), $1) } : []
        try write(rows, entry)
        state = next
        // Flush the new feature level to disk. An older version of kv will then reject the data directory at startup,
        // instead of failing while it replays the log.
        if level != nil, outcome == .applied { hosted.tablet.flush() }
        // The time to replay an entry grows with the number of groups. Flush regularly in a large cluster, to keep the
        // replay after a restart short.
        if state.groups.count >= Self.manyGroups, entry.index % Self.entriesPerFlush == 0 { hosted.tablet.flush() }
        if case .refused(let reason) = outcome {
            reply(0, .failed(ServiceError(.conflict, reason)))
        } else {
            reply(0, Reply(.done))
        }
        if outcome == .applied { onChange?() }
        return .done
    }

    private func applyAccess(_ entry: Entry, _ reply: (Int, borrowing Reply) -> Void) throws {
        let command = try entry.payload.withUnsafeBytes { try AccessCommand($0) }
        var next = access
        // Earlier releases logged such a command even if raising the level had failed.
        let isTooNew = state.featureLevel < command.requiredLevel
        let outcome: AccessState.Outcome =
            isTooNew
            ? .refused(ServiceError(.conflict, "the cluster's feature level was not raised; try again"))
            : next.apply(command)
        try write(outcome == .applied ? [(Self.accessRow, next.encoded)] : [], entry)
        access = next
        // Notify before replying, so that a revoked permission is no longer usable here when the client gets the reply.
        if outcome == .applied { onAccessChange?() }
        if case .refused(let error) = outcome { reply(0, .failed(error)) } else { reply(0, Reply(.done)) }
    }

    /// Writes the rows, if any, together with the entry's index, term and time.
    private func write(_ rows: [(key: [UInt8], bytes: [UInt8])], _ entry: Entry) throws {
        var batch = WriteBatch()
        for row in rows { row.key.withUnsafeBytes { key in row.bytes.withUnsafeBytes { batch.put(key, $0) } } }
        var mark = hosted.tablet.mark
        mark.appliedIndex = entry.index
        mark.appliedTerm = entry.term
        mark.loggedTime = max(mark.loggedTime, entry.time)
        try hosted.tablet.write(batch, mark: mark)
    }

    package func read(_ request: RoutedRequest, now: UInt64?, reply: (borrowing Reply) -> Void) throws -> ReadOutcome {
        reply(.failed(ServiceError(.badRequest, "group 0 does not store client keys")))
        return .done
    }
}

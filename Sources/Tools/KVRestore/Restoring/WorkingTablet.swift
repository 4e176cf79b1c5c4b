import KVBackup
import KVBase
import KVEnvironment
import KVInspection
import KVReplication
import KVRequests
import KVShard
import KVStorage

/// A copy of a captured tablet, which follows its shard through the saved logs.
///
/// The copy for stay N is the folder `<path>.N`. A folder gets that name only when it is complete, and a tablet's mark
/// records its flushed entries. After an interruption, the work therefore resumes from the newest copy.
final class WorkingTablet {
    let route: ShardRoute
    /// The stays that begin within the cut.
    let stays: [ShardRoute.Stay]
    /// The position of the current stay in `stays`.
    private(set) var stayNumber: Int
    private(set) var offline: OfflineTablet
    private var replay: TabletReplay

    private let environment: ToolEnvironment
    private let shared: SharedResources
    private let path: String
    /// The slots at the end of the cut; nil if the cut does not split the shard.
    private let slots: Range<Int>?
    private var fileSystem: any FileSystem { environment.fileSystem }

    /// The folder into which the caller puts the captured files.
    static func firstFolder(at path: String) -> String { path + ".0" }

    /// The stay of the newest copy; nil if there is no copy yet.
    static func newestCopy(at path: String, of route: ShardRoute, _ fileSystem: any FileSystem) -> Int? {
        route.stays.indices.last { fileSystem.exists("\(path).\($0)") }
    }

    /// Opens the newest copy; the caller must call `close`.
    init(
        _ environment: ToolEnvironment,
        _ shared: SharedResources,
        at path: String,
        following route: ShardRoute,
        within cut: [UInt32: LogIndex]
    ) throws {
        (self.environment, self.shared, self.path, self.route) = (environment, shared, path, route)
        stays = route.stays(within: cut)
        stayNumber = min(Self.newestCopy(at: path, of: route, environment.fileSystem) ?? 0, stays.count - 1)
        slots = route.slots(within: cut)
        offline = try Self.open("\(path).\(stayNumber)", environment, shared)
        replay = Self.replay(of: offline, route)
    }

    private static func open(
        _ folder: String,
        _ environment: ToolEnvironment,
        _ shared: SharedResources
    ) throws -> OfflineTablet {
        try OfflineTablet(environment, directory: folder, mark: TabletMark(), creates: false, shared: shared)
    }

    /// Prepares the replay for the shard that the tablet currently represents on its route.
    ///
    /// A shard's first slot never changes, so the slots in the tablet's mark identify that shard.
    private static func replay(of offline: OfflineTablet, _ route: ShardRoute) -> TabletReplay {
        let birth = route.births.first { $0.cut == offline.tablet.mark.slots?.lowerBound }
        let (shard, epoch) = (birth?.upper ?? ShardID(route.tablet.shard), Epoch(route.tablet.epoch))
        return TabletReplay(offline.tablet, shard: shard, epoch: epoch) { offline.pool.runAll() }
    }

    var stay: ShardRoute.Stay { stays[stayNumber] }
    /// The shard whose entries the tablet takes at this point of its route.
    var shard: ShardID { replay.shard }

    /// Applies an entry of the current stay with the node's state machine.
    func apply(_ entry: Entry) throws {
        if shard.rawValue != route.shard, let split = entry.split, route.births.contains(split),
            let upper = ShardOrderEntry(entry.payload)?.upperHalf(of: replay.mark, at: entry)
        {
            return try narrow(to: upper.mark)
        }
        do throws(ApplyError) { try replay.apply(entry) } catch {
            let text = "entry \(entry.index) of group \(stay.group) cannot be applied to shard \(shard): \(error)"
            if case .storage(_, .file) = error { throw BackupError(.file, text) }
            throw BackupError(.damage, text)
        }
        offline.pool.runAll()
    }

    /// Performs a split that the shard ignored while it was locked, if the cut ends before the split is logged again.
    func completeSplit() throws {
        var mark = offline.tablet.mark
        guard let slots, mark.slots != slots else { return }
        guard !mark.flags.contains(.locked) else {
            throw BackupError(
                .usage,
                "at this point, a transaction delays the split of shard \(shard): give '--until' a slightly earlier or later time"
            )
        }
        mark.slots = slots
        // A keyspace stays with the lower half.
        if shard.rawValue != route.shard { mark.flags.remove(.holdsEtcd) }
        try narrow(to: mark)
    }

    private func narrow(to mark: TabletMark) throws {
        try offline.write(WriteBatch(), mark: mark)
        replay = Self.replay(of: offline, route)
    }

    /// Begins the next stay as a replica of the adopting group does, after the same check of the frozen data.
    func beginNextStay() throws {
        var mark = replay.mark
        guard let arrival = stays[stayNumber + 1].arrival, case .adopt(_, let revision, let hash) = arrival.step,
            mark.flags.contains(.frozen),
            (mark.epoch, mark.revision, mark.chainedHash) == (arrival.epoch, revision, hash)
        else {
            throw BackupError(
                .damage,
                "after the saved log of group \(stay.group), shard \(shard) differs from the data that group"
                    + " \(stays[stayNumber + 1].group) adopted: restore to a time before"
                    + " \(backupTimeText(stay.freeze?.timeMs ?? 0)), or use another backup"
            )
        }
        (mark.appliedIndex, mark.appliedTerm) = (arrival.index, arrival.term)
        mark.loggedTime = max(mark.loggedTime, arrival.timeMs)
        mark.flags.remove(.frozen)
        let folder = "\(path).\(stayNumber + 1)"
        try convert(into: folder, as: mark)
        offline = try Self.open(folder, environment, shared)
        replay = Self.replay(of: offline, route)
        stayNumber += 1
    }

    /// Turns the copy into the tablet at `path`, which starts a new cluster's log at `position`.
    func finish(at position: TruncationPoint, versionsFrom: UInt64, among shards: RestoredShards) throws {
        var (mark, batch) = (offline.tablet.mark, WriteBatch())
        // Drop the change history: the new cluster starts with the change stream off, and old positions are invalid.
        mark.dropHistory(in: &batch)
        try offline.write(batch, mark: mark)
        // Advance the revision only in the final copy, so that a resumed restore does not advance it twice.
        mark.revision = Revisions.next(after: mark.revision, from: versionsFrom)
        (mark.appliedIndex, mark.appliedTerm, mark.epoch) = (position.index, position.term, RestoreLayout.firstEpoch)
        mark.flags.remove(.frozen)
        var additions = route.shard == 0 ? try shards.renumberingDecisions(in: offline.tablet) : nil
        if mark.flags.contains(.holdsEtcd) {
            var rows = additions ?? WriteBatch()
            try offline.reader(of: shard).continueEtcdRevisions(from: versionsFrom, in: &rows)
            additions = rows
        }
        try convert(into: path, as: mark, adding: additions)
    }

    /// Abandons the entries that are not flushed yet.
    func close() {
        offline.tablet.close()
        offline.pool.runAll()
    }

    /// Replaces the current copy with one that has another mark, and closes the tablet.
    private func convert(into folder: String, as mark: TabletMark, adding batch: WriteBatch? = nil) throws {
        try fileSystem.createWhole(folder) { partial in
            try offline.checkpoint(into: partial, as: mark)
            guard let batch else { return }
            let copy = try Self.open(partial, environment, shared)
            try copy.write(batch, mark: mark)
            try copy.finish()
        }
        close()
        try fileSystem.removeTree("\(path).\(stayNumber)")
    }
}

extension FileSystem {
    /// Makes a folder that gets its name only when `fill` has succeeded; `fill` must sync the files that it writes.
    func createWhole(_ folder: String, _ fill: (_ partial: String) throws -> Void) throws {
        let partial = folder + BackupFolder.partialSuffix
        try removeTree(partial)
        try createDirectory(partial)
        try fill(partial)
        try synchronizeDirectory(partial)
        try rename(partial, to: folder)
        try synchronizeDirectory(parentDirectory(of: folder))
    }
}

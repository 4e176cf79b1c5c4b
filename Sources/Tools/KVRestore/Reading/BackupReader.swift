import KVBackup
import KVBase
import KVEnvironment
import KVInspection
import KVRaft
import KVReplication
import KVRequests
import KVShard
import KVStorage

/// Opens the shards of a backup one by one, in the state that a restored cluster would serve.
///
/// That state includes the backup's tail, and the writes of every transaction across groups that shard 0 has decided.
/// The backup is never changed: each tablet is opened in a scratch folder, which links to the backup's tables.
struct BackupReader {
    let manifest: BackupManifest
    private let environment: ToolEnvironment
    private let backup: BackupFolder
    private let point: RestorePoint
    private let scratch: String
    private var fileSystem: any FileSystem { environment.fileSystem }

    init(_ environment: ToolEnvironment, from path: String, scratch: String) throws(BackupError) {
        (self.environment, self.scratch) = (environment, scratch)
        backup = BackupFolder(environment.fileSystem, path)
        manifest = try backup.manifest()
        point = try RestorePoint(backup, manifest, at: nil)
    }

    /// The size of the tablets that `forEachShard` reads; a tablet that the tail splits is read for each half.
    var totalBytes: UInt64 { point.routes.reduce(0) { $0 + $1.bytes } }

    /// Visits every shard exactly once, in ascending order.
    func forEachShard(_ body: (Tablet, ShardRoute) throws -> Void) throws {
        let shards = point.routes
        // A valid manifest lists shard 0. That shard stays open, because it holds the decisions.
        try withTablet(of: shards[0]) { coordinator in
            func visit(_ offline: OfflineTablet, _ shard: ShardRoute) throws {
                try finishRound(in: offline, ShardID(shard.shard), decidedIn: coordinator.tablet)
                try body(offline.tablet, shard)
            }
            try visit(coordinator, shards[0])
            for shard in shards.dropFirst() { try withTablet(of: shard) { try visit($0, shard) } }
        }
    }

    private func withTablet(of shard: ShardRoute, _ body: (OfflineTablet) throws -> Void) throws {
        let folder = scratch + "/\(shard.shard)"
        let path = folder + "/tablet"
        let directory = WorkingTablet.firstFolder(at: path)
        try fileSystem.createDirectory(directory)
        // If this fails, the folder is removed later with the caller's scratch folder.
        defer { try? fileSystem.removeTree(folder) }
        for file in shard.tablet.files {
            let name = shard.path(of: file.name)
            // A table is immutable, and its blocks are verified as they are read. `copy` reports a missing table.
            if file.name.hasSuffix(".sst"), fileSystem.exists(backup.path + "/" + name) {
                try fileSystem.shareFile(backup.path + "/" + name, to: directory + "/" + file.name)
            } else {
                try backup.copy(name, file, to: directory + "/" + file.name) { _ in }
            }
        }
        let shared = SharedResources(blockCacheBytes: 8 << 20, tablesOpenMax: 64)
        let tablet = try WorkingTablet(environment, shared, at: path, following: shard, within: point.indexes)
        defer { tablet.close() }
        try LogReplay([tablet], point.log, through: point.indexes).run()
        try body(tablet.offline)
    }

    /// Applies the writes of the round that has locked the shard, as the node's `LockResolver` would.
    ///
    /// A round without a decision has written nothing, so its lock can stay.
    private func finishRound(in offline: OfflineTablet, _ shard: ShardID, decidedIn: Tablet) throws {
        let mark = offline.tablet.mark
        guard mark.flags.contains(.locked),
            let lock = try offline.tablet.get(RoundRows.lock)?.withUnsafeBytes({ try ShardLock($0) }),
            let row = try decidedIn.get(RoundRows.decision(for: shard))
        else { return }
        let decision = try row.withUnsafeBytes { try RoundRows.decode($0) }
        guard lock.isHeld(by: decision.round) else { return }
        let batch = RoundCommand(decision.round, .finish(decision.writes)).batch(in: .ofCoordinator)
        var builder = EntryBuilder()
        builder.append(batch.items[0], of: batch, shard: shard, epoch: mark.epoch)
        let replay = TabletReplay(offline.tablet, shard: shard, epoch: mark.epoch) { offline.pool.runAll() }
        try replay.apply(
            Entry(
                index: mark.appliedIndex + 1,
                term: mark.appliedTerm,
                kind: .commands,
                time: mark.loggedTime,
                checksum: 0,
                payload: builder.payload
            )
        )
        guard !replay.mark.flags.contains(.locked) else {
            throw BackupError(.damage, "transaction \(decision.round) cannot be finished in shard \(shard)")
        }
    }
}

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
    private typealias Shard = (tablet: BackupManifest.Tablet, group: BackupManifest.Group)

    let manifest: BackupManifest
    private let environment: ToolEnvironment
    private let backup: BackupFolder
    private let scratch: String
    private var fileSystem: any FileSystem { environment.fileSystem }

    init(_ environment: ToolEnvironment, from path: String, scratch: String) throws(BackupError) {
        (self.environment, self.scratch) = (environment, scratch)
        backup = BackupFolder(environment.fileSystem, path)
        manifest = try backup.manifest()
        try backup.checkTail(of: manifest)
    }

    /// Visits every shard exactly once, in ascending order.
    func forEachShard(_ body: (Tablet, BackupManifest.Tablet) throws -> Void) throws {
        let shards: [Shard] = manifest.groups.flatMap { group in group.tablets.map { ($0, group) } }
            .ordered { $0.tablet.shard < $1.tablet.shard }
        // A valid manifest lists shard 0. That shard stays open, because it holds the decisions.
        try withTablet(of: shards[0]) { coordinator in
            func visit(_ offline: OfflineTablet, _ shard: Shard) throws {
                try finishRound(in: offline, shard.tablet, decidedIn: coordinator.tablet)
                try body(offline.tablet, shard.tablet)
            }
            try visit(coordinator, shards[0])
            for shard in shards.dropFirst() { try withTablet(of: shard) { try visit($0, shard) } }
        }
    }

    private func withTablet(of shard: Shard, _ body: (OfflineTablet) throws -> Void) throws {
        let directory = scratch + "/\(shard.tablet.shard)"
        try fileSystem.createDirectory(directory)
        // If this fails, the folder goes with the caller's scratch folder.
        defer { try? fileSystem.removeTree(directory) }
        for file in shard.tablet.files {
            let name = BackupManifest.path(shard.group.group, shard.tablet.shard, file.name)
            // A table is immutable, and its blocks are verified as they are read. `copy` reports a missing table.
            if file.name.hasSuffix(".sst"), fileSystem.exists(backup.path + "/" + name) {
                try fileSystem.shareFile(backup.path + "/" + name, to: directory + "/" + file.name)
            } else {
                try backup.copy(name, file, to: directory + "/" + file.name) { _ in }
            }
        }
        let offline = try OfflineTablet(environment, directory: directory, mark: TabletMark(), creates: false)
        defer {
            offline.tablet.close()
            offline.pool.runAll()
        }
        try backup.replay(shard.tablet, of: shard.group, through: shard.group.earliestCut.index, into: offline)
        try body(offline)
    }

    /// Applies the writes of the round that holds the shard, as the node's `LockResolver` would.
    ///
    /// A round without a decision has written nothing, so its lock can stay.
    private func finishRound(in offline: OfflineTablet, _ saved: BackupManifest.Tablet, decidedIn: Tablet) throws {
        let (shard, mark) = (ShardID(saved.shard), offline.tablet.mark)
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

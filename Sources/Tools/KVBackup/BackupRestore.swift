package import KVBase
import KVController
import KVEnvironment
package import KVInspection
import KVLog
import KVRaft
import KVReplication
import KVShard
import KVStorage

/// Builds the data directory for a member of a new cluster from a backup.
///
/// 1. Creates the marker file `RESTORING`, which keeps a node from using the directory.
/// 2. Copies, verifies and syncs every file.
/// 3. Applies the saved log up to the `RestorePoint`, with the node's own state machine.
/// 4. Advances the revision counters, so that no version of the old cluster is issued again.
/// 5. If shards had moved or were in several groups, gives each tablet a position in its new group's log.
/// 6. Writes the group manifests from `RestoreLayout`, with each log truncated at the tablets' index.
/// 7. Writes `node.yaml` with the new cluster id and a random incarnation, and removes `RESTORING`.
///
/// A crash leaves either a complete directory or one that the next attempt clears.
package struct BackupRestore {
    package struct Outcome: Sendable, Equatable {
        /// The log index of the restored shards.
        package var index: LogIndex
        /// How many entries of the log were applied.
        package var entries: UInt64
        /// Bytes that were copied.
        package var bytes: UInt64
        /// Whether an earlier run had already restored the directory.
        package var wasComplete = false
        /// How the restored state differs from the requested one.
        package var warnings: [String] = []
    }

    private static let marker = IdentityStore.restoringName
    /// The lock of a node's data directory.
    private static let lockName = "LOCK"
    private static let firstEpoch = RestoreLayout.firstEpoch

    private let environment: ToolEnvironment
    private let backup: BackupFolder
    private let bugs: PlantedBugs
    private var fileSystem: any FileSystem { environment.fileSystem }

    package init(_ environment: ToolEnvironment, from path: String, bugs: PlantedBugs = []) {
        self.bugs = bugs
        self.environment = environment
        backup = BackupFolder(environment.fileSystem, path)
    }

    /// Builds the data directory of `node`, optionally up to a point in time.
    ///
    /// Existing data is never changed.
    ///
    /// - Throws: `damage` if the backup is corrupt, `usage` for a non-empty directory or an unreachable point.
    package func restore(
        _ node: NodeID,
        of plan: RestorePlan,
        until end: WALReplay.ReplayEnd? = nil,
        progress: (UInt64) -> Void = { _ in }
    ) throws(BackupError) -> Outcome {
        guard let directory = plan.members[node]?.directory else {
            throw BackupError(.usage, "the plan has no member \(node)")
        }
        let (manifest, layout, all, warnings) = try prepare(plan, until: end)
        let shards = all.filter { layout.holds(node, shard: $0.tablet.shard) }
        // All restored shards start at the same log position: the highest index and term among them.
        let target = TruncationPoint(
            index: all.map(\.lastEntry.index).max() ?? 1,
            term: all.map(\.lastEntry.term).max() ?? 1
        )
        let hasMoved = manifest.groups.count > 1 || all.contains { $0.tablet.epoch != Self.firstEpoch.rawValue }
        let lock = try lock(directory)
        defer { lock.release() }
        do throws(FileError) {
            if try isComplete(directory, node, plan) {
                return Outcome(index: target.index, entries: 0, bytes: 0, wasComplete: true, warnings: warnings)
            }
        } catch { throw BackupError(.file, "\(error)") }
        do {
            try begin(directory)
            let copied = try copy(shards, into: directory, progress)
            for shard in shards { try replay(shard, in: directory, plan) }
            if hasMoved { try renumber(shards, to: target, in: directory) }
            try writeController(layout, plan, directory)
            try writeGroups(shards, target, layout, directory)
            try complete(directory, node, plan)
            return Outcome(index: target.index, entries: Self.entries(shards), bytes: copied, warnings: warnings)
        } catch let error as BackupError {
            throw error
        } catch {
            throw BackupError(.file, "\(directory): \(error)")
        }
    }

    /// Validates a plan and a restore point without writing anything, and returns the restore's warnings.
    @discardableResult
    package func check(_ plan: RestorePlan, until end: WALReplay.ReplayEnd?) throws(BackupError) -> [String] {
        try prepare(plan, until: end).warnings
    }

    private func prepare(
        _ plan: RestorePlan,
        until end: WALReplay.ReplayEnd?
    ) throws(BackupError) -> (BackupManifest, RestoreLayout, [Shard], warnings: [String]) {
        let manifest = try backup.manifest()
        guard ClusterID(manifest.cluster) != plan.cluster else {
            throw BackupError(
                .usage,
                "the plan has the id of the cluster that was backed up: create a new plan with 'kvctl snapshot plan'"
            )
        }
        let cut = try RestorePoint(backup, manifest).cut(at: end, bugs: bugs)
        let layout = RestoreLayout(manifest, members: plan.members.keys.ordered(), hasRounds: cut.hasRounds)
        return (manifest, layout, try Self.shards(of: manifest, cut.lastEntries, layout), cut.warnings)
    }

    /// Lists the backup folders needed to restore one member, with their sizes.
    ///
    /// - Throws: if the manifest cannot be read, or the plan has no such member.
    package func folders(for node: NodeID, of plan: RestorePlan) throws(BackupError) -> [(path: String, bytes: UInt64)]
    {
        guard plan.members[node] != nil else { throw BackupError(.usage, "the plan has no member \(node)") }
        let manifest = try backup.manifest()
        let layout = RestoreLayout(manifest, members: plan.members.keys.ordered())
        return manifest.groups.flatMap { group in
            group.tablets.filter { layout.holds(node, shard: $0.shard) }.map { tablet in
                (BackupManifest.path(group.group, tablet.shard, ""), tablet.files.reduce(0) { $0 + $1.size })
            }
        }
    }

    /// A shard of the backup, with the log position to which it is restored.
    private struct Shard {
        let tablet: BackupManifest.Tablet
        let group: BackupManifest.Group
        let lastEntry: TruncationPoint
        /// The group that owns the shard in the new cluster.
        let owner: GroupID
        /// The name of the shard's directory in the new group.
        let name: GroupManifestState.TabletName
    }

    private static func shards(
        of manifest: BackupManifest,
        _ lastEntries: [UInt32: TruncationPoint],
        _ layout: RestoreLayout
    ) throws(BackupError) -> [Shard] {
        guard !manifest.groups.isEmpty else { throw BackupError(.damage, "the backup has no groups") }
        let found = manifest.groups.flatMap { group in group.tablets.map { (tablet: $0, group: group) } }
            .ordered { $0.tablet.shard < $1.tablet.shard }
        if let (one, _) = zip(found, found.dropFirst()).first(where: { $0.tablet.shard == $1.tablet.shard }) {
            throw BackupError(.damage, "the backup has shard \(one.tablet.shard) in more than one group")
        }
        return found.enumerated().map { index, shard in
            Shard(
                tablet: shard.tablet,
                group: shard.group,
                lastEntry: lastEntries[shard.group.group]
                    ?? TruncationPoint(index: shard.group.index, term: shard.group.term),
                owner: layout.owners[Int(shard.tablet.shard)],
                name: GroupManifestState.TabletName(
                    shard: ShardID(shard.tablet.shard),
                    epoch: firstEpoch,
                    number: UInt64(index) + 1
                )
            )
        }
    }

    /// The number of log entries applied on top of the backup, over all groups.
    private static func entries(_ shards: [Shard]) -> UInt64 {
        let byGroup = Dictionary(shards.map { ($0.group.group, $0.lastEntry.index - $0.group.index) }) { first, _ in
            first
        }
        return byGroup.values.reduce(0, +)
    }

    // MARK: The directory

    /// Locks the data directory against nodes and other restores.
    ///
    /// If the directory holds other data, this throws before creating the lock file.
    private func lock(_ directory: String) throws(BackupError) -> any FileLock {
        do {
            if fileSystem.exists(directory) {
                try checkIsFree(directory)
            } else {
                try fileSystem.createDurableDirectory(directory)
            }
            return try fileSystem.lock(directory + "/" + Self.lockName)
        } catch let error as BackupError {
            throw error
        } catch {
            guard (error as? FileError)?.reason == .locked else { throw BackupError(.file, "\(error)") }
            throw BackupError(
                .usage,
                "\(directory) is in use by another restore or a running node: stop that process first"
            )
        }
    }

    /// A directory with only the lock file and ext4's `lost+found` counts as empty.
    private static func mayStay(_ name: String) -> Bool { name == lockName || name == "lost+found" }

    /// Refuses a directory unless it is empty or holds an interrupted restore.
    private func checkIsFree(_ directory: String) throws {
        let names = try fileSystem.list(directory)
        guard names.contains(Self.marker) || names.allSatisfy(Self.mayStay) else {
            throw BackupError(.usage, "\(directory) is not empty: choose another directory, or move this one aside")
        }
    }

    private func isComplete(_ directory: String, _ node: NodeID, _ plan: RestorePlan) throws(FileError) -> Bool {
        let path = directory + "/node.yaml"
        guard fileSystem.exists(path), fileSystem.exists(directory + "/" + Self.marker) else { return false }
        let bytes = try fileSystem.readAll(path)
        // If the identity is damaged or belongs to another node, `begin` refuses the directory.
        guard let found = try? NodeIdentity(parsing: bytes), found.cluster == plan.cluster, found.node == node else {
            return false
        }
        try fileSystem.remove(directory + "/" + Self.marker)
        try fileSystem.synchronizeDirectory(directory)
        return true
    }

    private func begin(_ directory: String) throws {
        let marker = directory + "/" + Self.marker
        try checkIsFree(directory)
        let names = try fileSystem.list(directory)
        guard !names.contains("node.yaml") else {
            throw BackupError(
                .usage,
                "\(directory) is the data directory of a node: choose another directory, or move this one aside"
            )
        }
        for name in names where name != Self.marker && !Self.mayStay(name) {
            try fileSystem.removeTree(directory + "/" + name)
        }
        if !fileSystem.exists(marker) {
            let file = try fileSystem.open(marker, .createNew)
            try file.synchronize()
            file.close()
        }
        try fileSystem.synchronizeDirectory(directory)
    }

    private func complete(_ directory: String, _ node: NodeID, _ plan: RestorePlan) throws {
        // The directory's contents must be durable before `node.yaml` marks it as complete.
        try fileSystem.synchronizeDirectory(directory)
        try fileSystem.replace(directory + "/node.yaml", with: Array(identity(node, plan).text.utf8))
        try fileSystem.remove(directory + "/" + Self.marker)
        try fileSystem.synchronizeDirectory(directory)
    }

    /// Creates an identity with a random incarnation, so that members notice if a node is restored a second time.
    private func identity(_ node: NodeID, _ plan: RestorePlan) -> NodeIdentity {
        let incarnation = Incarnation(environment.randomness.next() | 1)
        var identity = NodeIdentity(cluster: plan.cluster, node: node, incarnation: incarnation)
        // Mark the node as joined, because its cluster id is not derived from the configuration.
        identity.isJoined = true
        identity.isFormed = true
        identity.isNewlyRestored = true
        return identity
    }

    // MARK: The data

    private func copy(_ shards: [Shard], into directory: String, _ progress: (UInt64) -> Void) throws -> UInt64 {
        var copied: UInt64 = 0
        try fileSystem.createDirectory(directory + "/groups")
        for shard in shards {
            let target = Self.path(shard, in: directory)
            try fileSystem.createDirectory(parentDirectory(of: target))
            try fileSystem.createDirectory(target)
            for file in shard.tablet.files {
                try backup.copy(
                    BackupManifest.path(shard.group.group, shard.tablet.shard, file.name),
                    file,
                    to: target + "/" + file.name,
                    progress: progress
                )
                copied += file.size
            }
            try fileSystem.synchronizeDirectory(target)
            if let finding = TabletInspection.verify(fileSystem, target).findings.first {
                throw BackupError(.damage, "\(finding)")
            }
        }
        return copied
    }

    private static func path(_ shard: Shard, in directory: String) -> String {
        directory + "/groups/\(shard.owner)/" + shard.name.directory
    }

    /// Sets each tablet's epoch and log position to those of the new cluster.
    private func renumber(_ shards: [Shard], to target: TruncationPoint, in directory: String) throws {
        for shard in shards {
            let path = Self.path(shard, in: directory)
            let offline = try OfflineTablet(environment, directory: path, mark: TabletMark(), creates: false)
            var mark = offline.tablet.mark
            mark.appliedIndex = target.index
            mark.appliedTerm = target.term
            mark.epoch = Self.firstEpoch
            mark.flags.remove(.frozen)
            let made = CheckpointResult()
            offline.tablet.checkpoint(into: path + ".new", as: mark) { made.value = $0 }
            offline.pool.runAll()
            try offline.finish()
            guard case .success = made.value else {
                throw BackupError(
                    .file,
                    "\(path) cannot be rewritten: \(made.value.map { "\($0)" } ?? "not finished")"
                )
            }
            try fileSystem.removeTree(path)
            try fileSystem.rename(path + ".new", to: path)
        }
    }

    /// SENDABLE: one thread uses it.
    private final class CheckpointResult: @unchecked Sendable {
        var value: Result<TabletMark, StorageError>?
    }

    /// Applies the saved log to a shard with the node's state machine, and advances its versions to `versionsFrom`.
    private func replay(_ shard: Shard, in directory: String, _ plan: RestorePlan) throws {
        let path = Self.path(shard, in: directory)
        let offline = try OfflineTablet(environment, directory: path, mark: TabletMark(), creates: false)
        try backup.replay(shard.tablet, of: shard.group, through: shard.lastEntry.index, into: offline)
        var mark = offline.tablet.mark
        mark.revision = Revisions.next(after: mark.revision, from: plan.versionsFrom)
        // Drop the change history: the new cluster starts with the change stream off, and old positions are invalid.
        var batch = WriteBatch()
        mark.dropHistory(in: &batch)
        try offline.write(batch, mark: mark)
        try offline.finish()
    }

    // MARK: The groups

    private func writeController(_ layout: RestoreLayout, _ plan: RestorePlan, _ directory: String) throws {
        let name = GroupManifestState.TabletName(shard: ShardID(0), epoch: Self.firstEpoch, number: 1)
        guard let state = try layout.controllerState(plan) else {
            return try writeGroup(.controller, [name], TruncationPoint(index: 0, term: 0), layout, directory)
        }
        var mark = TabletMark()
        (mark.epoch, mark.appliedIndex, mark.appliedTerm) = (name.epoch, 1, 1)
        try fileSystem.createDirectory(directory + "/groups/0")
        let path = directory + "/groups/0/" + name.directory
        let offline = try OfflineTablet(environment, directory: path, mark: mark, creates: true)
        var batch = WriteBatch()
        for (row, bytes) in state.rows { batch.put(TabletRows.internalKey(row.rawValue), bytes) }
        try offline.write(batch, mark: mark)
        try offline.finish()
        try writeGroup(.controller, [name], TruncationPoint(index: 1, term: 1), layout, directory)
    }

    private func writeGroups(
        _ shards: [Shard],
        _ lastEntry: TruncationPoint,
        _ layout: RestoreLayout,
        _ directory: String
    ) throws {
        for (group, owned) in Dictionary(grouping: shards, by: \.owner).ordered(by: { $0.key < $1.key }) {
            try writeGroup(group, owned.map(\.name), lastEntry, layout, directory)
        }
    }

    /// Writes a group's manifest, which also makes the directory entries of the group and its tablets durable.
    private func writeGroup(
        _ group: GroupID,
        _ tablets: [GroupManifestState.TabletName],
        _ lastEntry: TruncationPoint,
        _ layout: RestoreLayout,
        _ directory: String
    ) throws {
        let nodes = layout.founders(of: group)
        var state = GroupManifestState()
        state.membership =
            GroupMembership(configuration: Configuration(voters: nodes.keys.ordered()), nodes: nodes).encoded
        state.tablets = tablets
        state.nextNumber = (tablets.map(\.number).max() ?? 0) + 1
        for tablet in tablets { state.highestEpoch[tablet.shard] = tablet.epoch }
        state.truncatedIndex = lastEntry.index
        state.truncatedTerm = lastEntry.term
        state.installedIndex = lastEntry.index
        state.membershipIndex = lastEntry.index
        try GroupStore.write(state, into: directory + "/groups/\(group)", fileSystem)
    }
}

package import KVBackup
package import KVBase
import KVController
import KVEnvironment
package import KVInspection
import KVRaft
import KVReplication
import KVShard
import KVStorage

/// Builds the data directories for members of a new cluster from a backup.
///
/// 1. Marks each `RestoreDirectory`, which keeps a node from using it.
/// 2. Copies, verifies and syncs every file.
/// 3. Applies the saved log up to the `RestorePoint`, with the node's own state machine.
/// 4. Advances the revision counters, so that no version of the old cluster is issued again, and gives each tablet a
///    position in its new group's log.
/// 5. Writes the group manifests from `RestoreLayout`, with each log truncated at the tablets' index.
/// 6. Writes `node.yaml` with the new cluster id and a random incarnation, and removes the marks.
///
/// After a crash, a run with the same backup, plan and point resumes. Any other run clears the directories.
package struct BackupRestore {
    package struct Outcome: Sendable, Equatable {
        /// The log index of the restored shards.
        package var index: LogIndex
        /// How many entries of the log lead from the backup to the member's shards.
        package var entries: UInt64
        /// The size of the member's shards in the backup.
        package var bytes: UInt64
        /// Whether an earlier run had already restored the directory.
        package var wasComplete = false
        /// How many of the member's shards an interrupted run had already copied or finished.
        package var keptShards = 0
        /// How the restored state differs from the requested one.
        package var warnings: [String] = []
        /// The users and settings that the new cluster gets; nil if the backup has none.
        package var state: BackedUpState?
    }

    /// How far the current step of a restore is.
    package struct Progress: Sendable, Equatable {
        package enum Step: Sendable {
            /// Copies and verifies the backup's files; counts bytes.
            case reading
            /// Applies the saved log; counts entries.
            case replaying
            /// Copies the finished tablets to the host's other members; counts bytes.
            case copying
        }

        package var step = Step.reading
        package var done: UInt64 = 0
        package var total: UInt64 = 0
    }

    /// The inputs from which every host derives the same data.
    private struct Job {
        let manifest: BackupManifest
        let plan: RestorePlan
        let point: RestorePoint
        let shards: RestoredShards
        let layout: RestoreLayout
        let state: BackedUpState?

        var warnings: [String] { point.warnings + [state?.warning].compactMap { $0 } }

        /// All restored shards start at the same log position: the highest index and term among them.
        var position: TruncationPoint {
            let all = point.lastEntries.values
            return TruncationPoint(index: all.map(\.index).max() ?? 1, term: all.map(\.term).max() ?? 1)
        }

        func routes(of node: NodeID) -> [ShardRoute] {
            point.routes.filter { layout.holds(node, shard: $0.tablet.shard) }
        }

        func owner(of route: ShardRoute) -> GroupID { layout.owner(of: route.tablet.shard) }

        func name(of route: ShardRoute) -> GroupManifestState.TabletName {
            let shard = shards.number(of: route.shard)
            return .init(shard: shard, epoch: RestoreLayout.firstEpoch, number: UInt64(shard.rawValue) + 1)
        }

        func path(of route: ShardRoute, in directory: RestoreDirectory) -> String {
            "\(directory.path)/groups/\(owner(of: route))/\(name(of: route).directory)"
        }
    }

    private let environment: ToolEnvironment
    private let backup: BackupFolder
    private let records: [String: [UInt8]]
    private let bugs: PlantedBugs
    private var fileSystem: any FileSystem { environment.fileSystem }

    /// The new cluster's group 0 gets `records`, which must be the same on every host.
    package init(
        _ environment: ToolEnvironment,
        from path: String,
        records: [String: [UInt8]] = [:],
        bugs: PlantedBugs = []
    ) {
        self.records = records
        self.bugs = bugs
        self.environment = environment
        backup = BackupFolder(environment.fileSystem, path)
    }

    /// Builds the data directory of one member.
    package func restore(
        _ node: NodeID,
        of plan: RestorePlan,
        until end: WALReplay.ReplayEnd? = nil
    ) throws(BackupError) -> Outcome {
        try restore([node], of: plan, until: end)[0]
    }

    /// Builds the data directories of `nodes`, optionally up to a point in time, and returns an outcome for each.
    ///
    /// Existing data is never changed.
    ///
    /// - Throws: `damage` if the backup is corrupt, `usage` for a non-empty directory or an unreachable point.
    package func restore(
        _ nodes: [NodeID],
        of plan: RestorePlan,
        until end: WALReplay.ReplayEnd? = nil,
        progress: (Progress) -> Void = { _ in }
    ) throws(BackupError) -> [Outcome] {
        try plan.checkDirectories(of: nodes)
        let directories = try nodes.map { node throws(BackupError) in try RestoreDirectory(node, of: plan, fileSystem) }
        let job = try prepare(plan, until: end)
        do {
            return try run(job, in: directories, progress)
        } catch let error as BackupError {
            throw error
        } catch {
            throw BackupError(.file, "the restore failed: \(error). Run the same command again to resume it")
        }
    }

    /// Validates a plan and a restore point without writing anything, and returns the restore's warnings.
    @discardableResult
    package func check(_ plan: RestorePlan, until end: WALReplay.ReplayEnd?) throws(BackupError) -> [String] {
        try prepare(plan, until: end).warnings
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

    private func prepare(_ plan: RestorePlan, until end: WALReplay.ReplayEnd?) throws(BackupError) -> Job {
        let manifest = try backup.manifest()
        guard ClusterID(manifest.cluster) != plan.cluster else {
            throw BackupError(
                .usage,
                "the plan has the id of the cluster that was backed up: create a new plan with 'kvctl snapshot plan'"
            )
        }
        let point = try RestorePoint(backup, manifest, at: end, bugs: bugs)
        let layout = RestoreLayout(manifest, members: plan.members.keys.ordered())
        let saved = try point.history.state(after: backup.clusterState(isExpected: manifest.hasClusterState == true))
        let (shards, state) = (try point.shards(of: manifest), plan.keepsUsers ? saved : saved?.withoutUsers)
        return Job(manifest: manifest, plan: plan, point: point, shards: shards, layout: layout, state: state)
    }

    // MARK: The directories

    /// The contents of `RESTORING` (docs/formats/backup.md).
    private func describe(_ job: Job, for node: NodeID) throws(BackupError) -> [UInt8] {
        let ends = job.point.indexes.ordered { $0.key < $1.key }.map { "\($0):\($1)" }.joined(separator: " ")
        return Array("node: \(node)\nbackup: \(try backup.manifestChecksum())\nuntil: \(ends)\n\(job.plan.text)".utf8)
    }

    private func run(_ job: Job, in directories: [RestoreDirectory], _ progress: (Progress) -> Void) throws -> [Outcome]
    {
        func isSealed(_ directory: RestoreDirectory) throws -> Bool {
            try directory.isSealed(by: describe(job, for: directory.node))
        }
        // If an earlier run was interrupted while removing the marks, the members without a mark are complete.
        let wasEnding = try directories.contains(where: isSealed)
        let marked = try directories.filter { try !wasEnding || $0.isMarked || !$0.hasIdentity() }
        for directory in marked { try directory.checkIsFree() }
        var locks: [any FileLock] = []
        defer { for lock in locks { lock.release() } }
        for directory in marked { locks.append(try directory.lock()) }

        let open = try marked.filter { try !isSealed($0) }
        for directory in open { try directory.begin(describe(job, for: directory.node)) }
        let outcomes = directories.map { directory in
            outcome(of: job, in: directory, wasComplete: !open.contains { $0.node == directory.node })
        }
        try buildTablets(job, in: open, progress)
        for directory in open { try writeGroups(job, in: directory) }
        for directory in open { try directory.seal(environment.randomness) }
        for directory in marked { try directory.unmark() }
        return outcomes
    }

    private func outcome(of job: Job, in directory: RestoreDirectory, wasComplete: Bool) -> Outcome {
        let routes = wasComplete ? [] : job.routes(of: directory.node)
        return Outcome(
            index: job.position.index,
            entries: LogReplay.entryCount(of: routes, through: job.point.indexes),
            bytes: routes.filter(\.births.isEmpty).reduce(0) { $0 + $1.bytes },
            wasComplete: wasComplete,
            keptShards: routes.count { route in
                let path = job.path(of: route, in: directory)
                return fileSystem.exists(path) || WorkingTablet.newestCopy(at: path, of: route, fileSystem) != nil
            },
            warnings: job.warnings,
            state: job.state
        )
    }

    private func buildTablets(_ job: Job, in directories: [RestoreDirectory], _ progress: (Progress) -> Void) throws {
        let targets = job.point.routes.map { route in
            let holders = directories.filter { job.layout.holds($0.node, shard: route.tablet.shard) }
            return TabletBuilder.Target(route: route, paths: holders.map { job.path(of: route, in: $0) })
        }.filter { !$0.paths.isEmpty }
        for folder in Set(targets.flatMap(\.paths).map(parentDirectory(of:))).ordered() {
            try fileSystem.createDurableDirectory(folder)
        }
        var builder = TabletBuilder(environment, backup, job.point, targets)
        try builder.build(at: job.position, versionsFrom: job.plan.versionsFrom, among: job.shards, report: progress)
    }

    // MARK: The groups

    private func writeGroups(_ job: Job, in directory: RestoreDirectory) throws {
        try fileSystem.removeTree(directory.path + "/groups/0")
        try writeController(job, directory.path)
        let groups = Dictionary(grouping: job.routes(of: directory.node), by: job.owner(of:))
        for (group, routes) in groups.ordered(by: { $0.key < $1.key }) {
            let (folder, names) = (directory.path + "/groups/\(group)", routes.map(job.name(of:)))
            // Anything else is left over from an interrupted run.
            for name in Set(try fileSystem.list(folder)).subtracting(names.map(\.directory)).ordered() {
                try fileSystem.removeTree(folder + "/" + name)
            }
            try writeGroup(group, names, job.position, job.layout, directory.path)
        }
    }

    private func writeController(_ job: Job, _ directory: String) throws {
        let (layout, plan) = (job.layout, job.plan)
        let name = GroupManifestState.TabletName(shard: ShardID(0), epoch: RestoreLayout.firstEpoch, number: 1)
        let founded = try layout.controllerState(
            plan,
            owners: job.point.routes.map(job.owner(of:)),
            cuts: job.shards.ranges.cuts
        )
        let rows = BackedUpState.rows(job.state, founded: founded, records: records, versionsFrom: plan.versionsFrom)
        guard !rows.isEmpty else {
            return try writeGroup(.controller, [name], TruncationPoint(index: 0, term: 0), layout, directory)
        }
        var mark = TabletMark()
        (mark.epoch, mark.appliedIndex, mark.appliedTerm) = (name.epoch, 1, 1)
        try fileSystem.createDirectory(directory + "/groups/0")
        let path = directory + "/groups/0/" + name.directory
        let offline = try OfflineTablet(environment, directory: path, mark: mark, creates: true)
        var batch = WriteBatch()
        for (name, bytes) in rows { batch.put(TabletRows.internalKey(name), bytes) }
        try offline.write(batch, mark: mark)
        try offline.finish()
        try writeGroup(.controller, [name], TruncationPoint(index: 1, term: 1), layout, directory)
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

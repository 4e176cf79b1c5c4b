import KVBackup
import KVBase
import KVEnvironment
import KVInspection
import KVReplication
import KVStorage

/// Builds the restored tablets of the members on one host, and keeps the work of an interrupted run.
///
/// Each shard is replayed once. Further members get a copy of the result instead of hard links, so that one damaged
/// block cannot affect several replicas.
struct TabletBuilder {
    /// A shard, with the folders of its tablets in the members' directories.
    struct Target {
        let route: ShardRoute
        /// Never empty.
        let paths: [String]
    }

    /// How many tablets share one pass over the logs; each has a memtable of 8 MiB.
    private static let tabletsPerPass = 32

    private let environment: ToolEnvironment
    private let backup: BackupFolder
    private let point: RestorePoint
    private let targets: [Target]
    private var progress = BackupRestore.Progress()
    private var fileSystem: any FileSystem { environment.fileSystem }

    init(_ environment: ToolEnvironment, _ backup: BackupFolder, _ point: RestorePoint, _ targets: [Target]) {
        (self.environment, self.backup, self.point, self.targets) = (environment, backup, point, targets)
    }

    mutating func build(
        at position: TruncationPoint,
        versionsFrom: UInt64,
        among shards: RestoredShards,
        report: (BackupRestore.Progress) -> Void
    ) throws {
        let open = targets.filter { !$0.paths.contains(where: fileSystem.exists) }
        let absent = open.filter { WorkingTablet.newestCopy(at: $0.paths[0], of: $0.route, fileSystem) == nil }
        let families = Dictionary(grouping: absent, by: \.route.tablet.shard).ordered { $0.key < $1.key }.map(\.value)
        begin(.reading, total: families.reduce(0) { $0 + $1[0].route.bytes })
        for family in families {
            try copyFromBackup(family[0], report)
            for half in family.dropFirst() { try link(half, to: family[0]) }
        }

        let passes = stride(from: 0, to: open.count, by: Self.tabletsPerPass).map {
            open[$0...].prefix(Self.tabletsPerPass)
        }
        let counts = passes.map { LogReplay.entryCount(of: $0.map(\.route), through: point.indexes) }
        begin(.replaying, total: counts.reduce(0, +))
        for (pass, count) in zip(passes, counts) {
            try replay(pass, entryCount: count, report) {
                try $0.finish(at: position, versionsFrom: versionsFrom, among: shards)
            }
        }
        try copyToOtherMembers(report)
    }

    private mutating func begin(_ step: BackupRestore.Progress.Step, total: UInt64) {
        progress = BackupRestore.Progress(step: step, done: 0, total: total)
    }

    private mutating func advance(by count: UInt64, _ report: (BackupRestore.Progress) -> Void) {
        progress.done = min(progress.total, progress.done + count)
        report(progress)
    }

    private mutating func copyFromBackup(_ target: Target, _ report: (BackupRestore.Progress) -> Void) throws {
        let (fileSystem, backup) = (fileSystem, backup)
        try fileSystem.createWhole(WorkingTablet.firstFolder(at: target.paths[0])) { folder in
            for file in target.route.tablet.files {
                try backup.copy(target.route.path(of: file.name), file, to: folder + "/" + file.name) {
                    advance(by: $0, report)
                }
            }
            if let finding = TabletInspection.verify(fileSystem, folder).findings.first {
                throw BackupError(.damage, "\(finding)")
            }
        }
    }

    /// Starts a shard with the tables of another one that comes from the same captured tablet.
    private func link(_ target: Target, to copied: Target) throws {
        let source = WorkingTablet.firstFolder(at: copied.paths[0])
        try fileSystem.createWhole(WorkingTablet.firstFolder(at: target.paths[0])) { folder in
            for name in target.route.tablet.files.map(\.name) {
                if BackupManifest.isTable(name) {
                    try fileSystem.shareFile(source + "/" + name, to: folder + "/" + name)
                } else {
                    try fileSystem.copyFile(source + "/" + name, to: folder + "/" + name)
                }
            }
        }
    }

    private mutating func replay(
        _ pass: ArraySlice<Target>,
        entryCount: UInt64,
        _ report: (BackupRestore.Progress) -> Void,
        finish: (WorkingTablet) throws -> Void
    ) throws {
        let (shared, cut) = (SharedResources(blockCacheBytes: 64 << 20), point.indexes)
        var tablets: [WorkingTablet] = []
        defer { for tablet in tablets { tablet.close() } }
        for target in pass {
            tablets.append(
                try WorkingTablet(environment, shared, at: target.paths[0], following: target.route, within: cut)
            )
        }
        let replay = LogReplay(tablets, point.log, through: cut)
        advance(by: entryCount - min(entryCount, replay.remainingCount), report)
        try replay.run { advance(by: 1, report) }
        for tablet in tablets { try finish(tablet) }
    }

    private mutating func copyToOtherMembers(_ report: (BackupRestore.Progress) -> Void) throws {
        let fileSystem = fileSystem
        var copies: [(source: String, files: [(name: String, size: UInt64)], path: String)] = []
        for target in targets {
            let source = target.paths.first(where: fileSystem.exists) ?? target.paths[0]
            let files = try fileSystem.list(source).map { ($0, try fileSystem.size(source + "/" + $0)) }
            copies += target.paths.filter { !fileSystem.exists($0) }.map { (source, files, $0) }
        }
        begin(.copying, total: copies.flatMap(\.files).reduce(0) { $0 + $1.size })
        for copy in copies {
            try fileSystem.createWhole(copy.path) { folder in
                for file in copy.files {
                    try fileSystem.copyFile(copy.source + "/" + file.name, to: folder + "/" + file.name)
                    advance(by: file.size, report)
                }
            }
        }
    }
}

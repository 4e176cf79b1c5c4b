import ArgumentParser
import FoundationEssentials
import KVBackup
import KVBase
import KVClient
import KVEnvironment
import KVPosix
import KVRestore
import SystemPackage

/// Saves, checks and restores backups; see docs/operations/backup.md.
struct SnapshotCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "snapshot",
        abstract: "Save, check and restore backups of the cluster.",
        discussion: """
            To let the cluster back itself up, use 'snapshot schedule'.

            A backup holds every shard as of one log index. If you add the later log entries with 'snapshot log', you \
            can restore to any later index or time. A restored cluster gets a new id, so members of the old cluster \
            can never join it.
            """,
        subcommands: [
            SnapshotScheduleCommand.self, SnapshotStatusCommand.self,
            SnapshotSaveCommand.self, SnapshotLogCommand.self, SnapshotListCommand.self, SnapshotInspectCommand.self,
            SnapshotVerifyCommand.self, SnapshotPlanCommand.self, SnapshotRestoreCommand.self,
            SnapshotDrillCommand.self,
        ]
    )
}

extension CtlFailure {
    init(_ error: BackupError) {
        switch error.kind {
        case .usage: self.init(.error, "bad_request", error.description)
        case .file: self.init(.error, "file", error.description)
        case .damage: self.init(.corruption, "corruption", error.description)
        }
    }
}

struct SnapshotListCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the backups in a repository, or at the destination of scheduled backups."
    )

    @OptionGroup var local: OutputOptions
    @Argument(help: "List the backups in this directory, or at this destination.") var repository: String
    @OptionGroup(title: "Scheduled backups") var scheduled: DestinationOptions

    private struct Row: Encodable {
        let name: String
        let error: String?
        let manifest: BackupManifest?
    }

    func run() async throws {
        if let archive = try ScheduledSource(repository, scheduled) { return try await archive.list(local) }
        try local.perform {
            let all = try BackupFolder(PosixFileSystem(), repository).list()
            let rows = all.map { name, result in
                switch result {
                case .success(let manifest): Row(name: name, error: nil, manifest: manifest)
                case .failure(let error): Row(name: name, error: error.description, manifest: nil)
                }
            }
            let errors = rows.compactMap(\.error)
            try present(rows, failure: errors.isEmpty ? nil : .corruption(errors.joined(separator: "; "))) {
                for row in rows {
                    guard let manifest = row.manifest else {
                        write("\(row.name)  DAMAGED: \(row.error ?? "")\n")
                        continue
                    }
                    let index = manifest.groups.map { "\($0.index)" }.joined(separator: ",")
                    write(
                        "\(row.name)  \(backupTimeText(manifest.createdAtMs))  index \(index)  \(manifest.totalBytes) bytes  "
                            + "\(manifest.sourceText)  cluster \(manifest.cluster)\n"
                    )
                }
            }
        }
    }
}

struct SnapshotInspectCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "inspect",
        abstract: "Show the contents of a backup, shard by shard."
    )

    @OptionGroup var local: OutputOptions
    @OptionGroup var choice: BackupChoice

    private struct Payload: Encodable {
        struct Log: Encodable {
            let group: UInt32
            let last: UInt64
            let timeMs: UInt64
        }
        let manifest: BackupManifest
        let log: [Log]
        let oneMoment: Bool
        let logProblem: String?
        let clusterState: BackedUpState.Summary?
    }

    func run() throws {
        try local.perform {
            let folder = try choice.folder()
            let manifest = try folder.manifest()
            let files = try folder.logIndex()?.files ?? []
            let others = Set(files.map(\.group)).subtracting(manifest.groups.map(\.group)).ordered()
            let logs = (manifest.groups.map { ($0.group, $0.index) } + others.map { ($0, 0) }).map { group, start in
                let later = files.filter { $0.group == group && $0.last > start }
                return Payload.Log(group: group, last: later.last?.last ?? start, timeMs: later.last?.timeMs ?? 0)
            }
            let state = try folder.clusterState(isExpected: manifest.hasClusterState == true)?.summary
            let oneMoment = manifest.fenced || manifest.groups.count == 1
            let obstacle = try folder.logObstacle()
            let payload = Payload(
                manifest: manifest,
                log: logs,
                oneMoment: oneMoment,
                logProblem: obstacle,
                clusterState: state
            )
            guard printsTable else { return try writeJSON(payload) }
            write("cluster \(manifest.cluster), \(manifest.sourceText), made \(backupTimeText(manifest.createdAtMs))\n")
            let reused = manifest.files.filter(\.file.reused)
            write(
                "\(manifest.files.count) files, \(manifest.totalBytes) bytes"
                    + (manifest.base.map { ", \(reused.count) of them shared with \($0)" } ?? "") + "\n"
            )
            let remedy =
                manifest.groups.contains { $0.node != nil }
                ? "'snapshot restore --until TIME' brings them to one" : "'snapshot save --fence' saves them together"
            write(
                oneMoment
                    ? "all shards were saved at the same moment\n"
                    : "the groups may have been saved at different moments; \(remedy)\n"
            )
            write((state?.text ?? "no users or lasting settings") + "\n")
            if manifest.hasEtcd { write("includes etcd keyspaces\n") }
            if let warning = manifest.warning { write("warning: \(warning)\n") }
            if let obstacle { write("warning: the saved log cannot be restored to its end: \(obstacle)\n") }
            for (group, log) in zip(manifest.groups, logs) {
                let source = group.node.map { ", from node \($0)" } ?? ""
                write("group \(group.group): index \(group.index), term \(group.term)\(source)\n")
                if let tail = group.tail, tail.index > group.index {
                    write("  every restore replays the log through index \(tail.index), to complete transactions\n")
                }
                write(
                    log.last > group.index
                        ? "  log through index \(log.last), \(backupTimeText(log.timeMs))\n"
                        : "  no later log entries; the backup can be restored as it is, or extended with 'kvctl snapshot log'\n"
                )
                for tablet in group.tablets {
                    let bytes = tablet.files.reduce(0) { $0 + $1.size }
                    write(
                        "  shard \(tablet.shard): last entry \(tablet.appliedIndex), revision \(tablet.revision), "
                            + "\(bytes) bytes in \(tablet.files.count) files, hash \(tablet.chainedHash)"
                            + (tablet.slots.map { ", slots \($0.first)-\($0.last)\n" } ?? "\n")
                    )
                }
            }
            for log in logs.suffix(others.count) {
                write(
                    "group \(log.group): got shards later; log through index \(log.last), \(backupTimeText(log.timeMs))\n"
                )
            }
        }
    }
}

struct SnapshotVerifyCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract: "Check every byte of a backup. Exit with 9 if it is damaged, or 7 if its log cannot be restored.",
        discussion: "Given the destination of scheduled backups, it checks all backups and the log there."
    )

    @OptionGroup var local: OutputOptions
    @OptionGroup var choice: BackupChoice
    @OptionGroup(title: "Scheduled backups") var scheduled: DestinationOptions

    func run() async throws {
        if let archive = try ScheduledSource(choice.backup, scheduled) { return try await archive.verify(local) }
        try local.perform {
            let folder = try choice.folder()
            let manifest = try folder.manifest()
            let total = manifest.totalBytes
            var line = ProgressLine(unit: "bytes", total: total)
            var done: UInt64 = 0
            let findings = try folder.verify { count in
                done += count
                line.show(count: done, position: done)
            }
            line.end()
            if findings.isEmpty, let obstacle = try folder.logObstacle() {
                throw CtlFailure(logOf: folder, obstacle: obstacle)
            }
            try present(findings, failure: findings.isEmpty ? nil : .corruption("\(findings.count) problems found")) {
                let files = try findings.isEmpty ? folder.logIndex()?.files ?? [] : []
                let logs = Set(files.map(\.group)).ordered().compactMap { group in
                    files.last { $0.group == group }?.last
                }
                let log =
                    logs.isEmpty
                    ? "no later log entries" : "log through index " + logs.map(String.init).joined(separator: ",")
                write(
                    findings.isEmpty
                        ? "\(folder.path): intact, \(total) bytes, \(log)\n" : findings.map { "\($0)\n" }.joined()
                )
                // Also report damage on standard error, because scheduled jobs often discard standard output.
                if !findings.isEmpty {
                    throw CtlFailure.corruption("\(folder.path) is damaged; make a new backup with --full")
                }
            }
        }
    }
}

struct SnapshotPlanCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "plan",
        abstract: "Print a restore plan with the members and the unique id of a new cluster."
    )

    @Argument(help: ArgumentHelp("List the members of the new cluster.", valueName: "N=host:port=data-directory"))
    var members: [String]
    @Flag(help: "Leave out the backup's users and tokens, for example if their passwords are lost.")
    var withoutUsers = false

    func run() throws {
        var found: [NodeID: RestorePlan.Member] = [:]
        for text in members {
            let parts = text.split(separator: "=", maxSplits: 2).map(String.init)
            guard parts.count == 3, let node = UInt64(parts[0]), node > 0, Endpoint(parts[1]) != nil,
                !parts[2].contains(where: \.isWhitespace)
            else { throw ValidationError("invalid member '\(text)'; expected N=HOST:PORT=DATA-DIRECTORY") }
            guard found.updateValue(.init(peer: parts[1], directory: parts[2]), forKey: NodeID(node)) == nil else {
                throw ValidationError("member \(node) is named twice")
            }
        }
        guard !found.isEmpty else { throw ValidationError("name the members of the new cluster") }
        let cluster = ClusterID(high: .random(in: 0 ... .max), low: .random(in: 1 ... .max))
        var plan = RestorePlan(
            cluster: cluster,
            members: found,
            versionsFrom: PosixClock().wallMilliseconds * 1_000
        )
        plan.keepsUsers = !withoutUsers
        // Check that the plan can be parsed back.
        do { _ = try RestorePlan(parsing: plan.text) } catch { throw ValidationError("\(error)") }
        write(
            "# Plan for 'kvctl snapshot restore BACKUP --plan FILE'. Each member's cluster.nodes must list these members.\n"
        )
        write(plan.text)
    }
}

import ArgumentParser
import FoundationEssentials
import KVBackup
import KVBase
import KVClient
import KVEnvironment
import KVInspection
import KVPosix
import SystemPackage

/// Saves, checks and restores backups; see docs/operations/backup.md.
struct SnapshotCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "snapshot",
        abstract: "Save, check and restore backups of the cluster.",
        discussion: """
            A backup holds every shard as of one log index. If you add the later log entries with 'snapshot log', you \
            can restore to any later index or time. A restored cluster gets a new id, so members of the old cluster \
            can never join it.
            """,
        subcommands: [
            SnapshotSaveCommand.self, SnapshotLogCommand.self, SnapshotListCommand.self, SnapshotInspectCommand.self,
            SnapshotVerifyCommand.self, SnapshotPlanCommand.self, SnapshotRestoreCommand.self,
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

struct SnapshotListCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the backups in a repository."
    )

    @OptionGroup var local: OutputOptions
    @Argument(help: "List the backups in this directory.") var repository: String

    private struct Row: Encodable {
        let name: String
        let error: String?
        let manifest: BackupManifest?
    }

    func run() throws {
        try local.perform {
            let all = try BackupFolder(PosixFileSystem(), repository).list()
            let rows = all.map { name, result in
                switch result {
                case .success(let manifest): Row(name: name, error: nil, manifest: manifest)
                case .failure(let error): Row(name: name, error: error.description, manifest: nil)
                }
            }
            let isWhole = rows.allSatisfy { $0.error == nil }
            switch local.output {
            case .json:
                let message = rows.compactMap(\.error).joined(separator: "; ")
                try writeJSON(rows, ok: isWhole, error: isWhole ? nil : .init(code: "corruption", message: message))
            case .table:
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
            return isWhole ? .ok : .corruption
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
    }

    func run() throws {
        try local.perform {
            let folder = try choice.folder()
            let manifest = try folder.manifest()
            let logs = try manifest.groups.map { group in
                let extent = try RetainedLog(folder, group.group).extent(after: group.index)
                return Payload.Log(group: group.group, last: extent.last, timeMs: extent.time)
            }
            let oneMoment = manifest.fenced || manifest.groups.count == 1
            let obstacle = try folder.logObstacle()
            if case .json = local.output {
                try writeJSON(Payload(manifest: manifest, log: logs, oneMoment: oneMoment, logProblem: obstacle))
                return .ok
            }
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
                            + "\(bytes) bytes in \(tablet.files.count) files, hash \(tablet.chainedHash)\n"
                    )
                }
            }
            return .ok
        }
    }
}

struct SnapshotVerifyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract: "Check every byte of a backup. Exit with 9 if it is damaged, or 7 if its log cannot be restored."
    )

    @OptionGroup var local: OutputOptions
    @OptionGroup var choice: BackupChoice

    func run() throws {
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
            switch local.output {
            case .json:
                let failure = Envelope<[String]>.Failure(
                    code: "corruption",
                    message: "\(findings.count) problems found"
                )
                try writeJSON(findings, ok: findings.isEmpty, error: findings.isEmpty ? nil : failure)
            case .table:
                let files = try findings.isEmpty ? folder.logIndex()?.files ?? [] : []
                let logs = manifest.groups.compactMap { group in files.last { $0.group == group.group }?.last }
                let log =
                    logs.isEmpty
                    ? "no later log entries" : "log through index " + logs.map(String.init).joined(separator: ",")
                write(
                    findings.isEmpty
                        ? "\(folder.path): intact, \(total) bytes, \(log)\n" : findings.map { "\($0)\n" }.joined()
                )
                // Also report damage on standard error, because scheduled jobs often discard standard output.
                if !findings.isEmpty {
                    throw CtlFailure(
                        .corruption,
                        "corruption",
                        "\(folder.path) is damaged; make a new backup with --full"
                    )
                }
            }
            return findings.isEmpty ? .ok : .corruption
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
        let plan = RestorePlan(
            cluster: cluster,
            members: found,
            versionsFrom: PosixClock().wallMilliseconds * 1_000
        )
        // Check that the plan can be parsed back.
        do { _ = try RestorePlan(parsing: plan.text) } catch { throw ValidationError("\(error)") }
        write(
            "# Plan for 'kvctl snapshot restore BACKUP --plan FILE'. Each member's cluster.nodes must list these members.\n"
        )
        write(plan.text)
    }
}

struct SnapshotRestoreCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Create the data directories of a new cluster from a backup.",
        discussion: """
            By default, the directories of all members are created on this host. To restore onto several hosts, run \
            the command on each with --member and the same plan and backup. If a restore is interrupted, run the same \
            command again. Start all nodes after the directories are restored.

            If the backup's cluster had placement on, each member gets only its share of the shards.
            """
    )

    @OptionGroup var local: OutputOptions
    @Argument(help: "Restore the backup in this directory.") var backup: String
    @Option(help: "Read the plan from this file; 'kvctl snapshot plan' prints one.") var plan: String
    @Option(help: "Restore only the member with this id.") var member: UInt64?
    @Option(help: "Replay the saved log up to this point: an index, time:MILLISECONDS, 2026-03-01T12:00:00Z, or end.")
    var until: String?
    @Flag(help: "Check the plan and --until, and list the folders that each member needs, without restoring.")
    var dryRun = false

    private struct Share: Encodable {
        let member: String
        let bytes: UInt64
        let folders: [String]
    }

    private struct Row: Encodable {
        let member: String
        let directory: String
        let index: UInt64
        let entriesApplied: UInt64
        let bytes: UInt64
    }

    func run() throws {
        let end = try until.map { text -> WALReplay.ReplayEnd in
            if text == "end" { return .committed }
            guard let end = WALReplay.ReplayEnd(text) else {
                throw ValidationError(
                    "--until '\(text)' is not a point in time: expected an index (1234), a time in UTC (2026-03-01T12:00:00Z), "
                        + "time:MILLISECONDS since 1970, or end"
                )
            }
            return end
        }
        try local.perform {
            let plan = try RestorePlan(parsing: readText(plan))
            let chosen = member.map { [NodeID($0)] } ?? plan.members.keys.ordered()
            if !dryRun { try plan.checkDirectories(of: chosen) }
            let environment = ToolEnvironment(
                fileSystem: PosixFileSystem(),
                clock: PosixClock(),
                randomness: SystemRandomness()
            )
            let shares = try chosen.map { node in
                let folders = try BackupRestore(environment, from: backup).folders(for: node, of: plan)
                return Share(
                    member: "\(node)",
                    bytes: folders.reduce(0) { $0 + $1.bytes },
                    folders: folders.map(\.path)
                )
            }
            if dryRun {
                warn(try BackupRestore(environment, from: backup).check(plan, until: end))
                return try show(shares)
            }
            let total = shares.reduce(0) { $0 + $1.bytes }
            var line = ProgressLine(unit: "bytes", total: total)
            var done: UInt64 = 0
            var rows: [Row] = []
            var warnings: [String] = []
            for node in chosen {
                let outcome = try BackupRestore(environment, from: backup).restore(node, of: plan, until: end) {
                    count in
                    done += count
                    line.show(count: done, position: done, note: ", member \(node)")
                }
                warnings = outcome.warnings
                rows.append(
                    Row(
                        member: "\(node)",
                        directory: plan.members[node]?.directory ?? "",
                        index: outcome.index,
                        entriesApplied: outcome.entries,
                        bytes: outcome.bytes
                    )
                )
            }
            line.end()
            warn(warnings)
            switch local.output {
            case .json: try writeJSON(rows)
            case .table:
                for row in rows {
                    write(
                        "member \(row.member): \(row.directory), index \(row.index), \(row.entriesApplied) log entries applied\n"
                    )
                }
                write("new cluster \(plan.cluster): start its members with cluster.nodes as in the plan\n")
                write(
                    "users and their rights are not in a backup: recreate them with 'kvctl user' before clients connect\n"
                )
            }
            return .ok
        }
    }

    private func warn(_ warnings: [String]) {
        for warning in warnings { write("warning: \(warning)\n", to: .standardError) }
    }

    private func show(_ shares: [Share]) throws -> CtlExit {
        switch local.output {
        case .json: try writeJSON(shares)
        case .table:
            for share in shares {
                write(
                    "member \(share.member) needs \(share.bytes) bytes\n" + share.folders.map { "  \($0)\n" }.joined()
                )
            }
            write("dry run: nothing was changed\n")
        }
        return .ok
    }
}

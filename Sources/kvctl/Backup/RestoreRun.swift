import ArgumentParser
import KVBackup
import KVBase
import KVInspection
import KVPosix
import KVRestore

/// Restores a backup's folder for some members of a plan, and reports on it.
struct RestoreRun {
    struct Row: Encodable {
        let member: String
        let directory: String
        let index: UInt64
        let entriesApplied: UInt64
        let bytes: UInt64
        /// How many shards an interrupted run had already copied or finished.
        let shardsKept: Int
    }

    struct Restored {
        let rows: [Row]
        let state: BackedUpState?
    }

    private struct Share: Encodable {
        let member: String
        let bytes: UInt64
        let folders: [String]
    }

    /// A restore that reads this many bytes shows its progress even without a terminal.
    static let longBytesMin: UInt64 = 256 << 20

    let backup: String
    let plan: RestorePlan
    let members: [NodeID]
    let end: WALReplay.ReplayEnd?
    /// Further records for the new cluster's group 0.
    var records: [String: [UInt8]] = [:]

    private var restore: BackupRestore { BackupRestore(.system, from: backup, records: records) }

    /// Parses the value of `--until`.
    static func end(parsing text: String) throws -> WALReplay.ReplayEnd {
        if text == "end" { return .committed }
        guard let end = WALReplay.ReplayEnd(text) else {
            throw ValidationError(
                "--until '\(text)' is not a point in time: expected a time with its zone (2026-03-01T12:00:00Z or "
                    + "2026-03-01T13:00:00+01:00), time:MILLISECONDS since 1970, or end. "
                    + "A backup from 'snapshot save' also takes an index (1234)"
            )
        }
        return end
    }

    /// Builds the members' directories, with a progress line and any warnings on standard error.
    func run() throws -> Restored {
        try plan.checkDirectories(of: members)
        let folder = BackupFolder(PosixFileSystem(), backup)
        let logs = try end == nil ? [] : folder.logIndex()?.files ?? []
        let isLong = try logs.reduce(folder.manifest().totalBytes) { $0 + $1.size } >= Self.longBytesMin
        var (line, step) = (ProgressLine(), BackupRestore.Progress.Step?.none)
        defer { line.end() }
        let outcomes = try restore.restore(members, of: plan, until: end) { progress in
            let (unit, note) = Self.words(for: progress.step)
            if progress.step != step {
                line.end()
                (line, step) = (ProgressLine(unit: unit, total: progress.total), progress.step)
            }
            line.show(count: progress.done, position: progress.done, note: note, isAwaited: isLong)
        }
        line.insert(Self.text(of: outcomes.first?.warnings ?? []))
        let rows = zip(members, outcomes).map { node, outcome in
            Row(
                member: "\(node)",
                directory: plan.members[node]?.directory ?? "",
                index: outcome.index,
                entriesApplied: outcome.entries,
                bytes: outcome.bytes,
                shardsKept: outcome.keptShards
            )
        }
        return Restored(rows: rows, state: outcomes.first?.state)
    }

    /// Prints the result of `run`.
    func show(_ restored: Restored) throws {
        guard printsTable else { return try writeJSON(restored.rows) }
        for row in restored.rows {
            write(
                "member \(row.member): \(row.directory), index \(row.index), \(row.entriesApplied) log entries applied"
                    + (row.shardsKept > 0 ? ", resumed with \(row.shardsKept) shards of an interrupted run\n" : "\n")
            )
        }
        write("new cluster \(plan.cluster): start its members with cluster.nodes as in the plan\n")
        for note in BackedUpState.notes(restoring: restored.state) { write(note + "\n") }
    }

    /// Makes the checks of a restore, and prints the folders that each member needs.
    func rehearse() throws {
        let shares = try members.map { node in
            let folders = try restore.folders(for: node, of: plan)
            return Share(member: "\(node)", bytes: folders.reduce(0) { $0 + $1.bytes }, folders: folders.map(\.path))
        }
        write(Self.text(of: try restore.check(plan, until: end)), to: .standardError)
        guard printsTable else { return try writeJSON(shares) }
        for share in shares {
            write("member \(share.member) needs \(share.bytes) bytes\n" + share.folders.map { "  \($0)\n" }.joined())
        }
        write("dry run: nothing was changed\n")
    }

    private static func text(of warnings: [String]) -> String { warnings.map { "warning: \($0)\n" }.joined() }

    private static func words(for step: BackupRestore.Progress.Step) -> (unit: String, note: String) {
        switch step {
        case .reading: ("bytes", ", reading the backup")
        case .replaying: ("entries", ", replaying the log")
        case .copying: ("bytes", ", copying to the other members")
        }
    }
}

extension ToolEnvironment {
    static var system: Self { Self(fileSystem: PosixFileSystem(), clock: PosixClock(), randomness: SystemRandomness()) }
}

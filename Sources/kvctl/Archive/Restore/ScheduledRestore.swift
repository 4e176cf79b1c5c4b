import KVArchive
import KVBackup
import KVBase
import KVInspection
import KVPosix
import KVRestore

/// Restores members of a plan from scheduled backups, through a download that is deleted afterwards.
struct ScheduledRestore {
    /// Saves the chosen time, so that a resumed restore to the latest time does not pick a later one.
    private struct Note: Codable {
        let request: [String]
        let untilMs: UInt64
    }

    private struct Share: Encodable {
        let member: String
        let until: String
        let backup: String
        let bytes: UInt64
    }

    let source: ScheduledSource
    let plan: RestorePlan
    let members: [NodeID]
    let end: WALReplay.ReplayEnd?

    func run(in workDirectory: String) async throws {
        let wanted = try ScheduledSource.time(of: end)
        let reader = try await source.reader()
        if wanted == nil, members.count < plan.members.count {
            throw CtlFailure.badRequest(
                "all members must be restored to the same time, and the latest time keeps moving; give every host the same"
                    + " --until, such as \(backupTimeText(try await reader.point(at: nil).untilMs))"
            )
        }
        let path = WorkFolder.resolved(workDirectory)
        try checkDirectories(besides: path)
        let request = [source.destination.location, plan.text, "\(members)", wanted.map(String.init) ?? "end"]
        let earlier = WorkFolder.note(Note.self, in: path).flatMap { $0.request == request ? $0 : nil }
        if earlier == nil { try plan.checkIsRestorable(members, on: PosixFileSystem()) }
        if earlier != nil { WorkFolder.announceResumption(in: path) }
        let point = try await source.point(at: earlier?.untilMs ?? wanted, reader)
        let folder = try WorkFolder(path, flag: "--work-dir", outside: source.destination.folder)
        defer { folder.unlock() }
        if earlier == nil {
            try folder.removeDownload()
            try folder.save(Note(request: request, untilMs: point.untilMs))
        }
        let fetched = try await source.download(point, reader, into: folder) { [plan, members] manifest in
            let shards = plan.shards(of: members, in: manifest)
            // Do not fall back to an older backup if this host restores only some shards. The other hosts would not see
            // the damage, and would derive the cluster's layout from the newer backup.
            guard manifest.createdAtMs == point.manifest.createdAtMs || shards.count == manifest.shardCount else {
                throw BackupError(
                    .damage,
                    "the backup of \(backupTimeText(point.manifest.createdAtMs)) is damaged; restore all members on one"
                        + " host, or give every host an earlier --until than that"
                )
            }
            return shards
        }
        var restore = RestoreRun(backup: folder.download, plan: plan, members: members, end: .time(fetched.untilMs))
        restore.records = try source.destination.inheritedRecords()
        let restored = try restore.run()
        if printsTable {
            write(
                "restored to \(backupTimeText(fetched.untilMs)),"
                    + " from the backup of \(backupTimeText(fetched.manifest.createdAtMs))\n"
            )
        }
        try restore.show(restored)
        try folder.removeDownload()
        try folder.removeIfEmpty()
    }

    /// Prints the time that a restore reaches, and what each member downloads.
    func rehearse() async throws {
        if let unknown = members.first(where: { plan.members[$0] == nil }) {
            throw BackupError(.usage, "the plan has no member \(unknown)")
        }
        let point = try await source.point(at: ScheduledSource.time(of: end), source.reader())
        let (until, backup) = (backupTimeText(point.untilMs), backupTimeText(point.manifest.createdAtMs))
        let shares = members.map { node in
            let shards = plan.shards(of: [node], in: point.manifest)
            let others = point.manifest.groups.flatMap(\.tablets).filter { !shards.contains($0.shard) }
            let unneeded = others.flatMap(\.files).reduce(0) { $0 + $1.size }
            return Share(
                member: "\(node)",
                until: until,
                backup: backup,
                bytes: point.bytes - min(point.bytes, unneeded)
            )
        }
        guard printsTable else { return try writeJSON(shares) }
        write("would restore to \(until), from the backup of \(backup)\n")
        for share in shares { write("member \(share.member) needs \(share.bytes) bytes\n") }
        write("dry run: nothing was changed\n")
    }

    private func checkDirectories(besides workPath: String) throws {
        for directory in members.compactMap({ plan.members[$0]?.directory }) {
            if let backups = source.destination.folder, WorkFolder.isInside(directory, backups) {
                throw BackupError(.usage, "\(directory) is inside the backups: choose another directory in the plan")
            }
            if WorkFolder.isInside(workPath, directory) || WorkFolder.isInside(directory, workPath) {
                throw BackupError(
                    .usage,
                    "\(workPath) overlaps the data directory \(directory): choose another --work-dir"
                )
            }
        }
    }
}

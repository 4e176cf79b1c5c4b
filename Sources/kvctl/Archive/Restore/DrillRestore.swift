import KVArchive
import KVBackup
import KVBase
import KVInspection
import KVPosix
import KVRestore

/// Fills a drill's folder with the data directories of a new cluster.
struct DrillRestore {
    struct Outcome: Sendable {
        let folder: WorkFolder
        let source: String
        let manifest: BackupManifest
        /// The restored time, or another description of the restored point.
        let until: String
        let state: BackedUpState.Summary?
        /// The peer addresses of nodes 1, 2 and so on.
        let peers: [String]

        var hasUsers: Bool { (state?.users ?? 0) > 0 }
    }

    /// The state that an interrupted restore needs in order to resume; it is dropped before the nodes start.
    private struct Note: Codable {
        let request: [String]
        let untilMs: UInt64?
        var cluster = hexadecimal(.random(in: 1 ... .max)) + hexadecimal(.random(in: 1 ... .max))
        var versionsFrom = PosixClock().wallMilliseconds * 1_000
        let peers: [String]
    }

    let path: String
    let nodeCount: Int
    let end: WALReplay.ReplayEnd?
    let keepsUsers: Bool

    func run(from source: ScheduledSource) async throws -> Outcome {
        let (wanted, location) = (try ScheduledSource.time(of: end), source.destination.location)
        let reader = try await source.reader()
        let earlier = earlierNote(for: location)
        if earlier != nil { WorkFolder.announceResumption(in: path) }
        let point = try await source.point(at: earlier?.untilMs ?? wanted, reader)
        let folder = try WorkFolder(path, flag: "--dir", outside: source.destination.folder)
        let note = try earlier ?? begin(in: folder, from: location, untilMs: point.untilMs)
        _ = try await source.download(point, reader, into: folder)
        return try restore(folder.download, to: .time(point.untilMs), note, folder, source: location)
    }

    /// Restores an ordinary backup, with all of its saved log unless `end` says otherwise.
    func run(fromBackup directory: String, isRepository: Bool) throws -> Outcome {
        let given = BackupFolder(PosixFileSystem(), WorkFolder.resolved(directory))
        let backup = isRepository ? try given.latest() : given
        _ = try backup.manifest()
        let end = try end ?? (backup.logIndex() == nil ? nil : .committed)
        let folder = try WorkFolder(path, flag: "--dir", outside: given.path)
        let note = try earlierNote(for: backup.path) ?? begin(in: folder, from: backup.path, untilMs: nil)
        return try restore(backup.path, to: end, note, folder, source: backup.path)
    }

    private func request(for source: String) -> [String] { [source, path, "\(nodeCount)", "\(end ?? .committed)"] }

    private func earlierNote(for source: String) -> Note? {
        WorkFolder.note(Note.self, in: path).flatMap { $0.request == request(for: source) ? $0 : nil }
    }

    private func begin(in folder: WorkFolder, from source: String, untilMs: UInt64?) throws -> Note {
        try folder.clear()
        let note = Note(
            request: request(for: source),
            untilMs: untilMs,
            peers: try DrillCluster.freeAddresses(nodeCount)
        )
        try folder.save(note)
        return note
    }

    private func restore(
        _ backup: String,
        to end: WALReplay.ReplayEnd?,
        _ note: Note,
        _ folder: WorkFolder,
        source: String
    ) throws -> Outcome {
        guard let cluster = ClusterID(note.cluster) else {
            throw CtlFailure.file("the note of the interrupted drill is damaged; delete \(path)")
        }
        let members = note.peers.enumerated().map {
            (NodeID(UInt64($0 + 1)), RestorePlan.Member(peer: $1, directory: folder.node($0 + 1)))
        }
        var plan = RestorePlan(
            cluster: cluster,
            members: Dictionary(uniqueKeysWithValues: members),
            versionsFrom: note.versionsFrom
        )
        plan.keepsUsers = keepsUsers
        let restored = try RestoreRun(backup: backup, plan: plan, members: members.map(\.0), end: end).run()
        try folder.save(Nothing())
        if let kept = restored.rows.map(\.shardsKept).max(), kept > 0 {
            write("resumed with \(counted(kept, "shard")) of an interrupted run\n", to: .standardError)
        }
        let manifest = try BackupFolder(PosixFileSystem(), backup).manifest()
        let until =
            switch end {
            case .time(let milliseconds): backupTimeText(milliseconds)
            case .index(let index): "index \(index)"
            case .committed: "the end of its log"
            case nil: backupTimeText(manifest.createdAtMs)
            }
        try folder.removeDownload()
        return Outcome(
            folder: folder,
            source: source,
            manifest: manifest,
            until: until,
            state: restored.state?.summary,
            peers: note.peers
        )
    }
}

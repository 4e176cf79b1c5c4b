import ArgumentParser
import KVArchive
import KVBackup
import KVClient
import KVInspection
import KVObjectStore
import KVPosix
import Synchronization

/// The scheduled backups at a destination, which kvctl reads without a cluster and never changes.
struct ScheduledSource {
    let destination: Destination

    /// Returns nil if `location` is meant as an ordinary backup or repository.
    init?(_ location: String, _ options: DestinationOptions) throws {
        let isURL = location.contains("://") || location.lowercased().hasPrefix("s3:")
        guard isURL || !options.isEmpty || ArchiveReader.isArchive(folder: BackupFolder(PosixFileSystem(), location))
        else { return nil }
        destination = try options.destination(location)
    }

    func reader() async throws -> ArchiveReader { ArchiveReader(try await destination.open()) }

    func list(_ local: OutputOptions) async throws {
        try await local.performAsync { try show(await reader().contents(), isVerified: false) }
    }

    func verify(_ local: OutputOptions) async throws {
        try await local.performAsync {
            let progress = TransferProgress("checking", isAwaited: false)
            defer { progress.end() }
            let contents = try await reader().verify(progress: progress.show)
            progress.end()
            try show(contents, isVerified: true)
        }
    }

    /// The time that `--until` names; nil for the latest.
    static func time(of end: WALReplay.ReplayEnd?) throws -> UInt64? {
        switch end {
        case .time(let milliseconds): milliseconds
        case .committed, nil: nil
        case .index: throw ValidationError("scheduled backups are restored by time; give --until a time, or end")
        }
    }

    /// Finds the point to restore, and warns of damage, which may have moved the latest time.
    func point(at timeMs: UInt64?, _ reader: ArchiveReader) async throws -> ArchivePoint {
        let point = try await reader.point(at: timeMs)
        for problem in try await reader.contents().problems { write("warning: \(problem)\n", to: .standardError) }
        return point
    }

    /// Downloads a point into the folder, keeping what an interrupted run has left there.
    func download(
        _ point: ArchivePoint,
        _ reader: ArchiveReader,
        into folder: WorkFolder,
        shards: @Sendable (BackupManifest) throws -> Set<UInt32>? = { _ in nil }
    ) async throws -> ArchivePoint {
        let progress = TransferProgress("downloading", isAwaited: point.bytes >= RestoreRun.longBytesMin)
        defer { progress.end() }
        let target = BackupFolder(PosixFileSystem(), folder.download)
        let fetched = try await reader.fetch(at: point.untilMs, into: target, shards: shards, progress: progress.show)
        if fetched.manifest.createdAtMs != point.manifest.createdAtMs {
            progress.end()
            write(
                "warning: the backup of \(backupTimeText(point.manifest.createdAtMs)) is damaged, so that of"
                    + " \(backupTimeText(fetched.manifest.createdAtMs)) is used; run 'kvctl snapshot verify'\n",
                to: .standardError
            )
        }
        return fetched
    }

    private func show(_ contents: ArchiveContents, isVerified: Bool) throws {
        let damage = contents.forkedAt == nil ? "missing or damaged objects" : "the backups of two clusters"
        let failure: CtlFailure? =
            if !contents.problems.isEmpty {
                CtlFailure.corruption("\(destination.location) has \(damage); only the times shown can be restored")
            } else if contents.spans.isEmpty, isVerified || contents.cluster == nil {
                CtlFailure.notFound(
                    "\(destination) has no complete scheduled backup; check the destination, and 'kvctl snapshot status'"
                )
            } else {
                nil
            }
        guard printsTable else { return try present(contents, failure: failure) {} }
        if let cluster = contents.cluster {
            let state = isVerified && failure == nil ? "intact, " : ""
            write("\(destination.location): \(state)\(sizeText(contents.storedBytes)) of cluster \(cluster)\n")
        }
        for span in contents.spans { write("restorable  \(span.from) to \(span.until)\n") }
        for gap in contents.gaps {
            write("gap         \(gap.from) to \(gap.until ?? "the next backup"): \(gap.reason)\n")
        }
        for problem in contents.problems { write("damage      \(problem)\n") }
        if !isVerified, !contents.backups.isEmpty { write("\n" + backupTable(contents.backups)) }
        if let failure { throw failure }
    }
}

func backupTable(_ backups: some Sequence<BackupScheduleStatus.Backup>) -> String {
    let rows = backups.map {
        [$0.time, sizeText($0.bytes), sizeText($0.uploadedBytes), $0.problem.map { "DAMAGED: \($0)" } ?? $0.reason]
    }
    return tableText(["BACKUP", "SIZE", "UPLOADED", "REASON"], rows, right: ["SIZE", "UPLOADED"])
}

/// A progress line that parallel transfers share.
final class TransferProgress: Sendable {
    private let line = Mutex<ProgressLine?>(nil)
    private let activity: String
    private let isAwaited: Bool

    init(_ activity: String, isAwaited: Bool) {
        self.activity = activity
        self.isAwaited = isAwaited
    }

    @Sendable func show(done: UInt64, total: UInt64) {
        line.withLock { line in
            if line == nil { line = ProgressLine(unit: "bytes", total: total) }
            line?.show(count: done, position: done, note: ", \(activity)", isAwaited: isAwaited)
        }
    }

    func end() { line.withLock { $0.take() }?.end() }
}

import KVArchive
import KVBackup
import KVBase
import KVClient
import KVController
import KVEnvironment
import KVInspection
import KVObjectStore
import KVPosix
import KVRestore

/// The backups from which an undo copies.
enum UndoSource: Sendable {
    case scheduled(Destination, ArchiveReader)
    case folder(BackupFolder)

    /// Opens the named backups, or else the destination of the cluster's schedule.
    init(_ name: String?, _ options: DestinationOptions, schedule: BackupSchedule?) async throws {
        if let name, try ScheduledSource(name, options) == nil {
            self = .folder(BackupFolder(PosixFileSystem(), WorkFolder.resolved(name)))
            return
        }
        guard let location = name ?? schedule?.destination else {
            throw CtlFailure.notFound(
                "no backups are scheduled; name the destination of earlier backups, or the folder of a backup from"
                    + " 'kvctl snapshot save'"
            )
        }
        let destination = try (name == nil ? options.completed(from: schedule) : options).destination(location)
        if let folder = destination.folder, !ArchiveReader.isArchive(folder: BackupFolder(PosixFileSystem(), folder)) {
            throw CtlFailure.notFound(
                "\(folder) has no scheduled backups on this host; mount it, name its path here, or run the command on"
                    + " a node's host as a user who may read it"
            )
        }
        do { self = .scheduled(destination, ArchiveReader(try await destination.open())) } catch {
            guard name == nil else { throw error }
            let remedy = "the schedule names files on the nodes' hosts, so give this host's with --key-file and --s3-…"
            throw CtlFailure(store: error).adding(remedy)
        }
    }

    var location: String {
        switch self {
        case .scheduled(let destination, _): destination.location
        case .folder(let folder): folder.path
        }
    }

    /// The id of the cluster that was backed up; nil if the destination is empty.
    func cluster() async throws -> String? {
        switch self {
        case .scheduled(_, let reader): try await reader.owner()
        case .folder(let folder): try folder.manifest().cluster
        }
    }

    /// The latest time that can be restored; nil for a backup without a log.
    func latestMs() async throws -> UInt64? {
        switch self {
        case .scheduled(_, let reader): return try await reader.point(at: nil).untilMs
        case .folder(let folder):
            let firstMs = try folder.manifest().timeMs
            return try folder.logIndex()?.completeMs.flatMap { $0 < firstMs ? nil : $0 }
        }
    }

    /// Makes the backup for a time readable, in the folder `work`; it blocks.
    func supply(
        at timeMs: UInt64?,
        marginMs: UInt64,
        in work: String,
        avoiding losses: [ArchiveLoss],
        _ blocking: BlockingTarget
    ) throws -> any BackupSupply {
        switch self {
        case .folder(let folder):
            if let timeMs { try Self.check(timeMs, isIn: folder) }
            return LocalBackup(folder)
        case .scheduled(_, let reader):
            guard let timeMs else { preconditionFailure("scheduled backups always have a log") }
            let folder = BackupFolder(PosixFileSystem(), work + "/outline")
            let outline = try blocking.download("reading the log") { progress in
                try await reader.outline(
                    at: timeMs,
                    marginMs: marginMs,
                    into: folder,
                    avoiding: losses,
                    progress: progress
                )
            }
            return ArchiveSupply(archive: outline, work: work, blocking: blocking)
        }
    }

    private static func check(_ timeMs: UInt64, isIn folder: BackupFolder) throws {
        let (firstMs, log) = (try folder.manifest().timeMs, try folder.logIndex())
        // The log of an older release does not say how far it is complete, so the reader must judge it.
        let lastMs = max(firstMs, log?.completeMs ?? 0)
        guard timeMs < firstMs || (timeMs > lastMs && (log == nil || log?.completeMs != nil)) else { return }
        let remedy =
            timeMs < firstMs
            ? "use an older backup" : "save the newer log with 'kvctl snapshot log \(folder.path)', or give --at end"
        throw BackupError(
            .usage,
            "\(folder.path) cannot restore \(backupTimeText(timeMs)), because it covers \(backupTimeText(firstMs)) to"
                + " \(backupTimeText(lastMs)): \(remedy)"
        )
    }
}

/// How far the log has been uploaded.
struct UploadReach: Equatable {
    /// The latest restorable time; nil if there is none.
    let untilMs: UInt64?
    /// Whether further uploads can extend the newest span.
    let isGrowing: Bool

    init(spans: [BackupScheduleStatus.Span], gaps: [BackupScheduleStatus.Gap]) {
        if case .time(let timeMs) = spans.last.flatMap({ WALReplay.ReplayEnd($0.until) }) {
            untilMs = timeMs
        } else {
            untilMs = nil
        }
        isGrowing = untilMs != nil && gaps.allSatisfy { $0.until != nil }
    }

    /// Whether waiting will bring the log up to a time that it does not reach yet.
    func isWorthWaiting(for timeMs: UInt64) -> Bool { isGrowing && untilMs ?? .max < timeMs }
}

/// Whether the backups are those of the cluster into which an undo writes.
enum BackupOrigin: Equatable {
    case own
    /// The user may not read the cluster's id.
    case unknown
    /// The cluster was recovered from the one that made the backups.
    case predecessor
    /// The ids show no ancestry, but the cluster's schedule names the destination, as after many recoveries.
    case possiblePredecessor
    case foreign

    init(backups: String?, target: String?, isScheduled: Bool) {
        self =
            if target == nil {
                .unknown
            } else if backups == nil || backups == target {
                .own
            } else if let old = ClusterID(backups ?? ""), ClusterID(target ?? "")?.descends(from: old) == true {
                .predecessor
            } else {
                isScheduled ? .possiblePredecessor : .foreign
            }
    }
}

/// Downloads scheduled backups one group at a time.
private struct ArchiveSupply: BackupSupply {
    private struct Portion: BackupPortion {
        let supply: ArchiveSupply
        let folder: BackupFolder
        let files: [BackupLogIndex.File]?

        var log: SavedLog? { files.map { SavedLog(folder, $0) } }

        func fetch(_ paths: Set<String>) throws {
            try supply.blocking.download("downloading tables") { progress in
                try await supply.archive.fetchFiles(paths, into: folder, progress: progress)
            }
        }
    }

    let archive: ArchiveOutline
    let work: String
    let blocking: BlockingTarget

    var outline: BackupFolder { archive.folder }

    func portion(of group: UInt32, _ sieve: LogSieve) throws -> any BackupPortion {
        let folder = BackupFolder(outline.fileSystem, path(of: group))
        let files = try blocking.download("downloading the log of group \(group)") { progress in
            try await archive.fetchLog(sieve, into: folder, progress: progress)
        }
        return Portion(supply: self, folder: folder, files: files)
    }

    func release(_ group: UInt32) throws {
        let (files, released) = (outline.fileSystem, work + "/released")
        try files.removeTree(released)
        guard files.exists(path(of: group)) else { return }
        // Rename the folder first, because a later run would refuse to download into a half-deleted one.
        try files.rename(path(of: group), to: released)
        try files.removeTree(released)
    }

    private func path(of group: UInt32) -> String { "\(work)/group-\(group)" }
}

extension BlockingTarget {
    fileprivate func download<Value: Sendable>(
        _ activity: String,
        _ body: @escaping @Sendable (_ progress: @escaping ArchiveReader.Progress) async throws -> Value
    ) throws -> Value {
        let progress = TransferProgress(activity, isAwaited: true)
        defer { progress.end() }
        return try wait { _ in try await body(progress.show) }
    }
}

extension DestinationOptions {
    /// These options, with the schedule's in place of those that are not given.
    fileprivate func completed(from schedule: BackupSchedule?) -> Self {
        var options = self
        options.s3Endpoint = s3Endpoint ?? schedule?.endpoint
        options.s3Region = s3Region ?? schedule?.region
        options.s3Addressing = s3Addressing ?? schedule?.addressing
        options.s3Ca = s3Ca ?? schedule?.caFile
        options.s3Credentials = s3Credentials ?? schedule?.credentialsFile
        options.s3Profile = s3Profile ?? schedule?.profile
        options.keyFile = keyFile ?? schedule?.keyFile
        return options
    }
}

extension CtlFailure {
    func adding(_ remedy: String) -> CtlFailure {
        CtlFailure(exit, code, "\(message.hasSuffix(".") ? message.dropLast() : message[...]); \(remedy)")
    }
}

package import KVAdminModel
package import KVBackup
import KVEnvironment
package import KVObjectStore
import Synchronization

package struct ArchiveContents: Encodable, Sendable {
    /// Nil if the destination is empty.
    package let cluster: String?
    package let backups: [BackupScheduleStatus.Backup]
    package let spans: [BackupScheduleStatus.Span]
    package let gaps: [BackupScheduleStatus.Gap]
    /// The first few missing and damaged objects.
    package let problems: [String]
    package let storedBytes: UInt64
    /// The time after which a copy of the cluster has written to the destination too, if one has.
    package let forkedAt: String?
}

/// A time that a destination can restore.
package struct ArchivePoint: Sendable {
    /// The backup from which the restore starts.
    package let manifest: BackupManifest
    /// In milliseconds since 1970.
    package let untilMs: UInt64
    /// The size of the tables and of the compressed log.
    package let bytes: UInt64
}

/// Lists, verifies and downloads the scheduled backups at a destination, without writing there.
///
/// The cluster may go on writing and deleting meanwhile. Errors are `BackupError` or `ObjectStoreError`.
package struct ArchiveReader: Sendable {
    /// Receives the number of bytes that are done, and of all bytes.
    package typealias Progress = @Sendable (_ done: UInt64, _ total: UInt64) -> Void

    static let parallelReads = 8
    private static let attemptsMax = 3

    private let store: any ObjectStore

    package init(_ store: any ObjectStore) { self.store = store }

    /// Whether a folder is a destination of scheduled backups, rather than a backup or a repository.
    package static func isArchive(folder: BackupFolder) -> Bool {
        if folder.fileSystem.exists(folder.path + "/" + ArchiveFormat.ownerName) { return true }
        let names = (try? folder.fileSystem.list(folder.path + "/" + ArchiveFormat.backupsPrefix)) ?? []
        return names.contains { ArchiveName(ArchiveFormat.backupsPrefix + $0) != nil }
    }

    /// Finds missing, truncated and archived objects from the listings.
    package func contents() async throws -> ArchiveContents { try await contents(ObjectFlaws(triesArchived: true)) }

    /// Also reads every object, to find those with wrong bytes.
    package func verify(progress: @escaping Progress = { _, _ in }) async throws -> ArchiveContents {
        let counter = ByteCounter(total: try await contents().storedBytes, progress)
        var flaws = ObjectFlaws()
        try await store.forEachPage(prefix: "") { objects in
            let names = objects.compactMap { ArchiveName($0.name) }
            let verdicts = try await names.map(inParallel: Self.parallelReads) { name in
                try await store.flaw(of: name) { counter.add($0) }
            }
            for (name, flaw) in zip(names, verdicts) { flaws.known[name.description] = flaw }
            return true
        }
        return try await contents(flaws)
    }

    /// Finds out what a restore to a time needs, without downloading it; nil is the latest time.
    package func point(at timeMs: UInt64?) async throws -> ArchivePoint {
        try await RestoreRoute(to: timeMs, try await survey(ObjectFlaws()), store).point
    }

    /// Downloads what a time needs as an ordinary backup, which must be restored to the returned `untilMs`.
    ///
    /// A repeated call keeps what is already there. If an object turns out to be damaged, an older backup is tried.
    /// `shards` selects the tablets to download; nil selects all.
    package func fetch(
        at timeMs: UInt64?,
        into folder: BackupFolder,
        shards: @Sendable (BackupManifest) throws -> Set<UInt32>? = { _ in nil },
        progress: @escaping Progress = { _, _ in }
    ) async throws -> ArchivePoint {
        var (timeMs, flaws) = (timeMs, ObjectFlaws())
        while true {
            let route = try await RestoreRoute(to: timeMs, try await survey(flaws), store)
            // Damage must not silently turn the latest time into an earlier one.
            timeMs = route.point.untilMs
            do {
                try await ArchiveDownload(route, from: store, into: folder).run(shards(route.point.manifest), progress)
                return route.point
            } catch let loss as ArchiveLoss {
                let earlier = flaws.known.updateValue(loss.cause.flaw ?? .damaged, forKey: loss.name.description)
                guard earlier == nil else { throw loss.cause }
            }
        }
    }

    /// Downloads only what is needed to plan the reading of a time; the rest can follow one group at a time.
    ///
    /// If possible, the log also covers `marginMs` around that time. A repeated call keeps what is already there.
    /// - Throws: `ArchiveLoss`, which the caller can pass to another call, so that an older backup is tried.
    package func outline(
        at timeMs: UInt64,
        marginMs: UInt64 = 0,
        into folder: BackupFolder,
        avoiding losses: [ArchiveLoss] = [],
        progress: @escaping Progress = { _, _ in }
    ) async throws -> ArchiveOutline {
        var flaws = ObjectFlaws()
        for loss in losses { flaws.known[loss.name.description] = loss.cause.flaw ?? .damaged }
        let route = try await RestoreRoute(to: timeMs, marginMs: marginMs, try await survey(flaws), store)
        return try await ArchiveOutline(route, from: store, into: folder, progress)
    }

    private func contents(_ flaws: ObjectFlaws) async throws -> ArchiveContents {
        let survey = try await survey(flaws)
        return ArchiveContents(
            cluster: try await owner() ?? survey.cluster,
            backups: survey.timeline.reportedBackups,
            spans: survey.timeline.reportedSpans,
            gaps: survey.timeline.reportedGaps,
            problems: survey.problems,
            storedBytes: survey.storedBytes,
            forkedAt: survey.fork.map { backupTimeText($0.lastRound.timeMs) }
        )
    }

    /// The cluster that owns the destination; it also proves that the key is right.
    package func owner() async throws -> String? {
        do {
            if let owner = try await Owner.read(from: store) { return owner.cluster }
        } catch  where error.isLoss {
            // The owner object is unreadable. The backups are usable without it, unless the key is wrong for them too.
            guard let cluster = try await Owner.clusterOfBackups(in: store) else { throw error }
            return cluster
        }
        return try await Owner.clusterOfBackups(in: store)
    }

    private func survey(_ flaws: ObjectFlaws) async throws -> Survey {
        _ = try await owner()
        var survey = try await Survey(store, flaws: flaws)
        // If the cluster deleted an expired backup during the survey, that backup's objects only seem to be lost.
        for _ in 1..<Self.attemptsMax where !survey.problems.isEmpty {
            let names = Set(try await store.listAll(prefix: ArchiveFormat.backupsPrefix).map(\.name))
            if survey.timeline.backups.allSatisfy({ names.contains($0.name.description) }) { break }
            survey = try await Survey(store, flaws: flaws)
        }
        return survey
    }
}

/// Adds up the progress of parallel transfers.
final class ByteCounter: Sendable {
    private let done = Atomic<UInt64>(0)
    private let total: UInt64
    private let report: ArchiveReader.Progress

    init(total: UInt64, _ report: @escaping ArchiveReader.Progress) { (self.total, self.report) = (total, report) }

    func add(_ count: some BinaryInteger) {
        report(min(done.wrappingAdd(UInt64(count), ordering: .relaxed).newValue, total), total)
    }
}

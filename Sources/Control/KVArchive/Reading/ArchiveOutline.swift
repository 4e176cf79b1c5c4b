package import KVBackup
import KVObjectStore

/// A downloaded backup without its tablets, and with only the outline of its log.
package struct ArchiveOutline: Sendable {
    package let folder: BackupFolder
    private let route: RestoreRoute
    private let store: any ObjectStore
    /// The nodes whose objects have each group's log; nil if `folder` has the whole log.
    private let shippers: [UInt32: Set<UInt64>]?
    /// By their paths in a backup's folder.
    private let files: [String: SourceFile]

    init(
        _ route: RestoreRoute,
        from store: any ObjectStore,
        into folder: BackupFolder,
        _ progress: @escaping ArchiveReader.Progress
    ) async throws {
        (self.folder, self.route, self.store) = (folder, route, store)
        // A single group needs the whole log anyway, so a second download would save no space.
        let sieve: LogSieve? = route.point.manifest.groups.count > 1 ? .outline : nil
        let checkpoint = try await ArchiveDownload(route, from: store, into: folder, sieve: sieve).run([], progress)
        shippers = sieve == nil ? nil : checkpoint.shippers ?? [:]
        files = Dictionary(SourceFile.all(in: route.record.snapshots).map { ($0.folderPath, $0) }) { one, _ in one }
    }

    /// Prepares `target` for `fetchFiles`, and downloads the part of the log that a sieve keeps into it.
    ///
    /// - Returns: the log's files; nil if `folder` has the whole log.
    package func fetchLog(
        _ sieve: LogSieve,
        into target: BackupFolder,
        progress: @escaping ArchiveReader.Progress = { _, _ in }
    ) async throws -> [BackupLogIndex.File]? {
        let nodes = Set((shippers ?? [:]).filter { sieve.keeps($0.key) }.values.joined())
        let log = try await ArchiveDownload(route, from: store, into: target, sieve: sieve).fetchLog(
            from: nodes,
            progress
        )
        return shippers == nil ? nil : log
    }

    /// Downloads files of tablets in parallel, unless `target` has them already.
    package func fetchFiles(
        _ paths: Set<String>,
        into target: BackupFolder,
        progress: @escaping ArchiveReader.Progress = { _, _ in }
    ) async throws {
        let wanted = paths.compactMap { files[$0] }
        let counter = ByteCounter(total: wanted.map(\.size).reduce(0, &+), progress)
        try await ArchiveDownload(route, from: store, into: target).fetch(wanted, counter)
    }
}

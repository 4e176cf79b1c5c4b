import FoundationEssentials
import KVBackup
import KVBase
import KVClient
import KVEnvironment
import KVPosix

/// Saves a backup of a running cluster; `SnapshotSaveCommand` describes the options.
struct SnapshotSaver {
    struct Saved: Encodable {
        let path: String
        let manifest: BackupManifest
    }

    let repository: String
    let timeout: Duration
    var name: String?
    var isStale = false
    var isFenced = false
    var isFull = false
    var node: String?
    var bytesPerSecond: Double?

    func save(from client: KVClient) async throws -> Saved {
        let folder = BackupFolder(PosixFileSystem(), repository)
        let capture = SnapshotCapture(
            client: client,
            repository: isFull ? nil : folder,
            from: node,
            fence: isFenced,
            stale: isStale,
            limit: max(timeout, .seconds(120))
        )
        return try await capture.withSnapshots { try await save($0, folder, client) }
    }

    private func base(for parts: [SnapshotPart], in folder: BackupFolder) -> (name: String, BackupManifest)? {
        guard !isFull, let held = parts.first?.held else { return nil }
        guard parts.count == 1 else { return folder.newestPlaced(cluster: held.cluster) }
        return folder.newest(cluster: held.cluster, node: held.node, incarnation: held.incarnation)
    }

    private func save(_ parts: [SnapshotPart], _ folder: BackupFolder, _ client: KVClient) async throws -> Saved {
        let now = UInt64(Date().timeIntervalSince1970 * 1_000)
        let base = base(for: parts, in: folder)
        let writer = try BackupWriter(
            folder.fileSystem,
            repository: repository,
            name: name ?? backupTimeText(now).filter { $0 != "-" && $0 != ":" },
            base: base.map { ($0.name, $0.1) }
        )
        let download = SnapshotDownload(
            parts,
            client: client,
            writer: writer,
            bytesPerSecond: bytesPerSecond,
            limit: max(timeout, .seconds(60))
        )
        do {
            let tail = try await download.fetchTail(isStale: isStale)
            let files = try await download.run()
            var manifest = BackupManifest(parts.map(\.held), createdAtMs: now) { files[$1] ?? [] }
            manifest.base = base?.name
            let state = try await ClusterStateDownload(
                from: parts.map(\.endpoint),
                client,
                isStale: isStale,
                within: max(timeout, .seconds(10))
            )
            try writer.folder.writeClusterState(state.bytes)
            manifest.hasClusterState = true
            if let warning = state.warning { write("warning: \(warning)\n", to: .standardError) }
            if isStale, let slots = ShardCoverage(parts.map(\.held)).outdated {
                write(
                    "warning: \(slots) come from a replica that has missed their split, although another group has newer"
                        + " data for them; to keep that data, run 'kvctl group recover' first\n",
                    to: .standardError
                )
            }
            tail.describe(in: &manifest)
            return Saved(path: try writer.finish(manifest, tail: tail.files), manifest: manifest)
        } catch {
            writer.abandon()
            throw error
        }
    }
}

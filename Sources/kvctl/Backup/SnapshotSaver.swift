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
        let first = parts[0].held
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
            var manifest = BackupManifest(
                cluster: first.cluster,
                node: first.node,
                // Leave the incarnation empty if several nodes supplied the backup. Otherwise a later backup could
                // reuse its tables as if they all came from the first node.
                incarnation: parts.count == 1 ? first.incarnation : "",
                shardCount: first.shardCount,
                fenced: first.fenced,
                createdAtMs: now,
                base: base?.name,
                groups: try await download.run()
            )
            if parts.allSatisfy({ $0.held.replicas != nil }) { manifest.replicas = first.replicas }
            tail.describe(in: &manifest)
            return Saved(path: try writer.finish(manifest, tail: tail.files), manifest: manifest)
        } catch {
            writer.abandon()
            throw error
        }
    }
}

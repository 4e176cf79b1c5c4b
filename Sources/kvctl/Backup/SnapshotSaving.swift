import ArgumentParser
import FoundationEssentials
import KVBackup
import KVBase
import KVClient
import KVEnvironment
import KVPosix

struct SnapshotSaveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "save",
        abstract: "Save a backup of all shards into a repository.",
        discussion: """
            Each group is read from a follower if one is available. If no node has all groups, several nodes are read \
            in parallel. Tables that are already in the newest backup from the same node are hard-linked instead of \
            downloaded. Each backup is still complete on its own.
            """
    )

    @OptionGroup var global: GlobalOptions
    @Argument(help: "Save the backup in this repository directory.") var repository: String
    @Option(help: "Name the backup. Default: the current time in UTC.") var name: String?
    @Option(help: "Read every group that this node has from this node.") var from: String?
    @Flag(help: "Save all groups at the same moment, reading from the leader.") var fence = false
    @Flag(help: "Save a node's data even if it may be out of date. Use this if the cluster has no majority.")
    var stale = false
    @Flag(help: "Download every table, even if an earlier backup has it.") var full = false
    @Option(help: ArgumentHelp("Limit the download to this many MiB per second.", valueName: "MiB")) var rate: Double?

    private struct Payload: Encodable {
        let path: String
        let manifest: BackupManifest
    }

    func validate() throws {
        guard (rate ?? 1) > 0 else { throw ValidationError("--rate must be positive") }
        guard !fence || !stale else { throw ValidationError("--fence and --stale cannot be used together") }
    }

    func run() async throws {
        try await global.perform { session in
            try session.requireHTTP()
            let folder = BackupFolder(PosixFileSystem(), repository)
            let capture = SnapshotCapture(
                client: session.client,
                repository: full ? nil : folder,
                from: from,
                fence: fence,
                stale: stale,
                limit: max(global.timeout.duration, .seconds(120))
            )
            let saved = try await capture.withSnapshots { try await save($0, folder, session.client) }
            if let warning = saved.manifest.warning { write("warning: \(warning)\n", to: .standardError) }
            switch global.output {
            case .json: try writeJSON(saved)
            case .table:
                let manifest = saved.manifest
                let reused = manifest.files.count(where: \.file.reused)
                let index = manifest.groups.map { "\($0.index)" }.joined(separator: ",")
                write(
                    "\(saved.path): index \(index) from \(manifest.sourceText), \(manifest.totalBytes) bytes, "
                        + "\(reused) of \(manifest.files.count) files shared with an earlier backup\n"
                )
            }
            return .ok
        }
    }

    private func base(for parts: [SnapshotPart], in folder: BackupFolder) -> (name: String, BackupManifest)? {
        guard !full, let held = parts.first?.held else { return nil }
        guard parts.count == 1 else { return folder.newestPlaced(cluster: held.cluster) }
        return folder.newest(cluster: held.cluster, node: held.node, incarnation: held.incarnation)
    }

    private func save(_ parts: [SnapshotPart], _ folder: BackupFolder, _ client: KVClient) async throws -> Payload {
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
            bytesPerSecond: rate.map { $0 * 1_048_576 },
            limit: max(global.timeout.duration, .seconds(60))
        )
        do {
            let tail = try await download.fetchTail(isStale: stale)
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
            return Payload(path: try writer.finish(manifest, tail: tail.files), manifest: manifest)
        } catch {
            writer.abandon()
            throw error
        }
    }
}

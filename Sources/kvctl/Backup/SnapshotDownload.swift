import KVBackup
import KVBase
import KVClient
import KVEnvironment
import Synchronization

/// Downloads the parts of a backup, from all their nodes in parallel.
final class SnapshotDownload: Sendable {
    private struct Progress {
        var line: ProgressLine
        var doneBytes: UInt64 = 0
        /// The number of bytes that count toward the rate limit, which excludes reused tables.
        var fetchedBytes: UInt64 = 0
    }

    private let parts: [SnapshotPart]
    private let coverage: ShardCoverage
    private let client: KVClient
    private let writer: BackupWriter
    private let bytesPerSecond: Double?
    private let limit: Duration
    private let start = ContinuousClock.now
    private let progress: Mutex<Progress>

    init(_ parts: [SnapshotPart], client: KVClient, writer: BackupWriter, bytesPerSecond: Double?, limit: Duration) {
        self.parts = parts
        self.client = client
        self.writer = writer
        self.bytesPerSecond = bytesPerSecond
        self.limit = limit
        coverage = ShardCoverage(parts.map(\.held))
        let total = parts.flatMap(\.held.groups).flatMap(\.tablets).flatMap(\.files).reduce(0) { $0 + $1.size }
        progress = Mutex(Progress(line: ProgressLine(unit: "bytes", total: total)))
    }

    /// Downloads the log that completes the snapshots' transactions.
    ///
    /// Call it before `run`, so that the tail is short and the nodes still have it.
    func fetchTail(isStale: Bool) async throws -> BackupTail {
        var tail = BackupTail(parts.map(\.held), isStale: isStale, for: writer)
        while let (group, index) = tail.nextRead,
            let part = parts.first(where: { $0.held.groups.contains { $0.group == group } })
        {
            do {
                try tail.add(try await client.readLog(group: group, from: index, on: part.endpoint, within: limit))
            } catch let error as ClientError where !error.isAboutLogin {
                throw SnapshotSetback(cause: error, node: part.held.node)
            } catch let error as BackupTail.Interruption {
                throw SnapshotSetback(cause: .unavailable("\(error); try again, and see 'kvctl placement status'"))
            }
        }
        return tail
    }

    /// Downloads all parts, and returns the files of each shard.
    ///
    /// The first failure cancels the other downloads. If a node fails, the error is a `SnapshotSetback`.
    func run() async throws -> [UInt32: [BackupManifest.File]] {
        defer { progress.withLock { $0.line.end() } }
        let fetched = try await parts.map(inParallel: .max) { part in
            do { return try await self.fetch(part) } catch let error as ClientError where !error.isAboutLogin {
                throw SnapshotSetback(cause: error, node: part.held.node)
            }
        }
        return Dictionary(fetched.joined().map { ($0.key, $0.value) }) { first, _ in first }
    }

    private func fetch(_ part: SnapshotPart) async throws -> [UInt32: [BackupManifest.File]] {
        var files: [UInt32: [BackupManifest.File]] = [:]
        for held in part.held.groups {
            for tablet in held.tablets where coverage.group(of: tablet.shard) == held.group {
                try writer.begin(group: held.group, shard: tablet.shard)
                for file in tablet.files {
                    let fetched = try await fetch(file, of: tablet, in: held.group, part)
                    files[tablet.shard, default: []].append(fetched)
                }
            }
        }
        return files
    }

    private func fetch(
        _ file: HeldSnapshot.File,
        of tablet: HeldSnapshot.Tablet,
        in group: UInt32,
        _ part: SnapshotPart
    ) async throws -> BackupManifest.File {
        let (shard, name) = (tablet.shard, file.name)
        if let known = writer.reuse(
            group: group,
            shard: shard,
            directory: tablet.directory,
            name: name,
            size: file.size
        ) {
            progress.withLock { $0.doneBytes += file.size }
            return known
        }
        let incoming = try writer.incoming(group: group, shard: shard, name: name)
        while incoming.size < file.size {
            try Task.checkCancellation()
            let piece = try await client.readSnapshot(
                part.held.id,
                on: part.endpoint,
                path: "\(group)/\(shard)/\(name)",
                offset: incoming.size,
                within: limit
            )
            guard !piece.isEmpty else {
                throw BackupError(.damage, "\(name) ends at \(incoming.size) of \(file.size) bytes")
            }
            try incoming.add(piece)
            try await pace(UInt64(piece.count))
        }
        return try incoming.end(name)
    }

    /// Updates the progress line, and sleeps if the combined download rate exceeds the limit.
    private func pace(_ count: UInt64) async throws {
        let fetched = progress.withLock {
            $0.doneBytes += count
            $0.fetchedBytes += count
            $0.line.show(count: $0.doneBytes, position: $0.doneBytes)
            return $0.fetchedBytes
        }
        guard let bytesPerSecond else { return }
        try await Task.sleep(until: start + .seconds(Double(fetched) / bytesPerSecond), clock: .continuous)
    }
}

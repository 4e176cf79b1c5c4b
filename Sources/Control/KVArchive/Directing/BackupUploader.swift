import KVAdminModel
import KVBackup
import KVBase
import KVEnvironment
import KVObjectStore
import KVRequests

/// Has nodes take snapshots that cover every shard, and store the files that the destination lacks.
struct BackupUploader {
    private static let filesPerNode = 2
    private static let parallelChecks = 8
    /// How many failures of a node are tolerated before another node supplies its groups.
    ///
    /// Switching is expensive: another replica shares no table with the earlier backups, so everything is uploaded
    /// again.
    private static let failuresTolerated = 1

    private let director: Director
    private var sources = BackupSources(preferring: .followers)
    /// The node that supplied each group in the latest attempt.
    private var earlier: [UInt32: String] = [:]
    /// Each node's failures since the last success.
    private var failures: [String: Int] = [:]
    private var latest: Stamp?

    init(_ director: Director) { self.director = director }

    /// Stores a backup's files, and returns its record, which still lacks what the log contributes.
    mutating func upload(
        because cause: BackupRecord.Cause,
        from base: Ledger.Base,
        _ survey: Survey
    ) async throws -> (Stamp, BackupRecord) {
        let before = [latest, survey.tables.newestBackup].compactMap { $0 }.max()
        let stamp = Stamp(term: director.term, nowMs: director.host.clock.wallMilliseconds, after: before)
        latest = stamp
        let isFull = cause.request?.isFull == true && cause.request != survey.timeline.backups.last?.cause.request
        let sharable = survey.tables.sharable.filter { !isFull || $0.value.stamp > survey.tables.newestBackup ?? stamp }
        let chosen = choose(try await director.picture(), survey)
        do {
            let (snapshots, objects) = try await BackupCapture.run(on: chosen) { [director] node, groups in
                try await director.order(.capture(backup: stamp, groups: groups), on: node)
            } release: { [director] node, held in
                let _: Done = try await director.order(.release(snapshot: held.id), on: node)
            } save: { [self] capture in
                (capture.snapshots, try await store(capture, stamp, sharing: sharable))
            }
            failures = [:]
            let record = BackupRecord(
                cause: cause,
                base: base.stamp,
                state: Base64.encode(base.state),
                snapshots: snapshots,
                files: objects,
                first: LogMark(timeMs: 0, indexes: [:]),
                fromMs: snapshots.flatMap(\.groups).flatMap(\.tablets).map(\.loggedTimeMs).max() ?? 0
            )
            _ = try record.manifest(createdAtMs: stamp.timeMs)
            return (stamp, record)
        } catch {
            if let failure = error as? JobFailure, ![.moving, .diskFull].contains(failure.cause.code) {
                failures[failure.node, default: 0] += 1
                if !isTrusted(failure.node) { sources.noteFailure(of: failure.node) }
            }
            throw error
        }
    }

    private func isTrusted(_ node: String) -> Bool { failures[node, default: 0] <= Self.failuresTolerated }

    /// The groups to capture on each node.
    private mutating func choose(_ picture: ClusterPicture, _ survey: Survey) -> [String: [UInt32]] {
        var replicas: [BackupSources.Replica] = []
        for (id, group) in picture.groups.ordered(by: { $0.key < $1.key }) where group.isOwner {
            let nodes = picture.reachable(id)
            let same = nodes.filter {
                $0 == earlier[id] ?? survey.sources[id] && isTrusted($0) && !picture.standby.contains($0)
            }
            replicas += (same.isEmpty ? nodes : same).map { picture.replica(of: id, on: $0) }
        }
        let chosen = sources.choose(among: replicas)
        for (node, groups) in chosen {
            for group in groups { earlier[group] = node }
        }
        return chosen
    }

    /// Stores the files that the destination lacks, unless a node has failed or a slot is missing.
    private func store(
        _ capture: BackupCapture,
        _ stamp: Stamp,
        sharing sharable: [ArchiveName.Content: ArchiveName]
    ) async throws -> [String: ArchiveName] {
        if let failure = capture.failures.first { throw failure.error }
        if let slots = capture.missing {
            throw ServiceError(
                .unavailable,
                "no connected node supplied \(slots), which may be moving; see 'kvctl placement status'"
            )
        }
        let files = SourceFile.all(in: capture.snapshots)
        director.ledger.withLock { $0.noteCapture(totalBytes: files.map(\.size).reduce(0, +)) }
        return try await upload(files, stamp, sharing: try await readableCopies(of: files, in: sharable))
    }

    /// The stored copies of tables that a restore could read now.
    ///
    /// A listing does not show that a table has lost its permissions or its KMS key, or is in an archive tier.
    private func readableCopies(
        of files: [SourceFile],
        in sharable: [ArchiveName.Content: ArchiveName]
    ) async throws -> [ArchiveName.Content: ArchiveName] {
        let copies = files.compactMap { file in
            sharable[file.content].flatMap { file.isTable && $0.size == file.size ? $0 : nil }
        }
        let store = try await director.store()
        let readable = try await copies.map(inParallel: Self.parallelChecks) { [director] name -> [ArchiveName] in
            if (try? await store.checkReadable(name.description)) != nil { return [name] }
            // Give up if the whole storage is failing, rather than upload every table again.
            _ = try await director.store()
            if (try? await store.isUnreadable(name)) == true {
                director.ledger.withLock { $0.note(name, isReadable: false) }
            }
            return []
        }
        return Dictionary(readable.joined().map { ($0.content, $0) }) { one, _ in one }
    }

    /// Returns each file's object, by its path in a backup folder.
    private func upload(
        _ files: [SourceFile],
        _ stamp: Stamp,
        sharing copies: [ArchiveName.Content: ArchiveName]
    ) async throws -> [String: ArchiveName] {
        let director = director
        let byNode = Dictionary(grouping: files, by: \.node).ordered { $0.key < $1.key }.map(\.value)
        let stored = try await byNode.map(inParallel: .max) { files in
            let newBytes = files.filter { copies[$0.content] == nil }.map(\.size).reduce(0, +)
            return try await files.map(inParallel: Self.filesPerNode) { file -> (String, ArchiveName) in
                let name: ArchiveName
                if let existing = copies[file.content] {
                    name = existing
                } else {
                    let rate = director.ledger.withLock { $0.uploadRate(forBytes: newBytes) }
                    let job = ArchiveJob.upload(claim: director.claim, backup: stamp, file: file, bytesPerSecond: rate)
                    name = try await director.order(job, on: file.node)
                }
                director.ledger.withLock { $0.report.running?.doneBytes += file.size }
                return (file.folderPath, name)
            }
        }
        return Dictionary(stored.joined()) { one, _ in one }
    }
}

import KVBackup
import KVBase
import KVEnvironment
import KVObjectStore

/// An object of a route is missing or damaged, so another route is needed.
package struct ArchiveLoss: Error {
    package let name: ArchiveName
    package let cause: any Error
}

/// Downloads a route into a backup folder, and keeps what an interrupted download has left there.
struct ArchiveDownload: Sendable {
    /// The record of the folder's contents; it also proves that a download made the folder.
    struct Checkpoint: Document {
        let backup: ArchiveName
        /// Nil if the log is complete.
        let sieve: LogSieve?
        /// The last round whose entries are all in `logs`.
        var round: Stamp?
        var logs: [BackupLogIndex.File] = []
        /// The nodes whose objects have had pages of each group.
        var shippers: [UInt32: Set<UInt64>]?
    }

    private static let checkpointName = "download.json"
    /// Limits both the compressed objects and the entries in memory.
    private static let batchBytesMax: UInt64 = 64 << 20
    private static let batchRoundsMax = 256

    private let route: RestoreRoute
    private let store: any ObjectStore
    private let folder: BackupFolder
    private let sieve: LogSieve?
    private var fileSystem: any FileSystem { folder.fileSystem }
    private var checkpointPath: String { folder.path + "/" + Self.checkpointName }

    init(_ route: RestoreRoute, from store: any ObjectStore, into folder: BackupFolder, sieve: LogSieve? = nil) {
        (self.route, self.store, self.folder, self.sieve) = (route, store, folder, sieve)
    }

    /// Makes a backup with the tablets of `shards`, or with all tablets if that is nil.
    @discardableResult
    func run(_ shards: Set<UInt32>?, _ progress: @escaping ArchiveReader.Progress) async throws -> Checkpoint {
        let files = SourceFile.all(in: route.record.snapshots).filter { shards?.contains($0.shard) != false }
        let counter = ByteCounter(total: files.map(\.size).reduce(0, &+) &+ bytes(of: route.rounds), progress)
        return try await Self.namingFileErrors {
            var checkpoint = try prepare()
            try await fetch(files, counter)
            try await fetchLog(&checkpoint, from: nil, counter)
            try await finish(checkpoint.logs)
            return checkpoint
        }
    }

    /// Downloads only the log, from the objects of these nodes.
    func fetchLog(
        from nodes: Set<UInt64>,
        _ progress: @escaping ArchiveReader.Progress
    ) async throws -> [BackupLogIndex.File] {
        try await Self.namingFileErrors {
            var checkpoint = try prepare()
            try await fetchLog(&checkpoint, from: nodes, ByteCounter(total: bytes(of: route.rounds), progress))
            return checkpoint.logs
        }
    }

    /// Adds files of tablets to a folder that `run` or `fetchLog` has made.
    func fetch(_ files: [SourceFile], _ counter: ByteCounter) async throws {
        try await Self.namingFileErrors {
            for directory in Set(files.map { parentDirectory(of: $0.folderPath) }) {
                try fileSystem.createDurableDirectory(folder.path + "/" + directory)
            }
            try await files.forEach(inParallel: ArchiveReader.parallelReads) { try await fetch($0, counter) }
        }
    }

    private static func namingFileErrors<Value>(_ body: () async throws -> Value) async throws -> Value {
        do { return try await body() } catch let error as FileError { throw BackupError(.file, "\(error)") }
    }

    /// Empties the folder of everything that does not belong to this route.
    private func prepare() throws -> Checkpoint {
        try fileSystem.createDurableDirectory(folder.path)
        let names = try fileSystem.list(folder.path)
        guard names.isEmpty || names.contains(where: { $0.hasPrefix(Self.checkpointName) }) else {
            throw BackupError(.usage, "\(folder.path) is not empty, and holds no earlier download: use another folder")
        }
        // Without a readable checkpoint, the download starts from the beginning.
        let found = try? Checkpoint(decoding: try fileSystem.readAll(checkpointPath), checkpointPath)
        var checkpoint = Checkpoint(backup: route.backup, sieve: sieve)
        // The manifest goes first, so that an interrupted download never looks complete.
        try remove([BackupManifest.fileName, BackupLogIndex.fileName])
        if found?.backup != route.backup { try remove(["data"]) }
        if let found, found.backup == route.backup, found.sieve == sieve,
            route.rounds.contains(where: { $0.stamp == found.round }),
            found.logs.allSatisfy({ holds("log/" + $0.name, size: $0.size, checksum: $0.crc32c) })
        {
            checkpoint = found
        } else {
            try remove(["log"])
        }
        try fileSystem.replace(checkpointPath, with: checkpoint.encoded())
        return checkpoint
    }

    private func remove(_ names: [String]) throws(FileError) {
        for name in names where fileSystem.exists(folder.path + "/" + name) {
            try fileSystem.removeTree(folder.path + "/" + name)
        }
    }

    private func holds(_ name: String, size: UInt64, checksum: UInt32) -> Bool {
        // A file that cannot be read is downloaded again.
        (try? folder.read(folder.path + "/" + name) { _ in }).map { $0 == (size, checksum) } ?? false
    }

    /// The file needs no sync, because a resumed download and the restore both verify it.
    private func fetch(_ source: SourceFile, _ counter: ByteCounter) async throws {
        guard let name = route.record.files[source.folderPath] else { return }
        guard !holds(source.folderPath, size: name.size, checksum: name.checksum) else { return counter.add(name.size) }
        try remove([source.folderPath])
        let file = try fileSystem.open(folder.path + "/" + source.folderPath, .createNew)
        defer { file.close() }
        var offset: UInt64 = 0
        do {
            try await store.read(name) { piece in
                try piece.withUnsafeBytes { try file.write($0, at: offset) }
                offset += UInt64(piece.count)
                counter.add(piece.count)
            }
        } catch  where error.isLoss {
            throw ArchiveLoss(name: name, cause: error)
        }
    }

    private func fetchLog(_ checkpoint: inout Checkpoint, from nodes: Set<UInt64>?, _ counter: ByteCounter) async throws
    {
        let doneCount = route.rounds.firstIndex { $0.stamp == checkpoint.round }.map { $0 + 1 } ?? 0
        counter.add(bytes(of: route.rounds.prefix(doneCount)))
        var left = route.rounds.dropFirst(doneCount)
        var (pages, pendingBytes): ([UInt32: [[UInt8]]], UInt64) = ([:], 0)
        func flush() throws {
            for (group, pages) in pages.ordered(by: { $0.key < $1.key }) {
                checkpoint.logs.append(try BackupAssembly(fileSystem, folder.path).writeLog(pages, of: group))
            }
            (pages, pendingBytes) = ([:], 0)
        }
        while !left.isEmpty {
            let batch = takeBatch(from: &left)
            let names = batch.flatMap(\.objects).filter { $0.shipper.map { nodes?.contains($0) != false } == true }
            let objects = try await names.map(inParallel: ArchiveReader.parallelReads) { name in
                defer { counter.add(name.size) }
                return try LogObject(decoding: try await read(name), "\(store.location)/\(name)")
            }
            counter.add(bytes(of: batch) - names.map(\.size).reduce(0, &+))
            for (name, object) in zip(names, objects) where sieve != nil {
                let shipped = object.pages.map { ($0.group, Set([name.shipper].compactMap(\.self))) }
                checkpoint.shippers = (checkpoint.shippers ?? [:]).merging(shipped) { $0.union($1) }
            }
            for page in objects.flatMap(\.pages) where sieve?.keeps(page.group) != false {
                let bytes = try sieve?.sift(page.bytes(), of: page.group) ?? page.bytes()
                pages[page.group, default: []].append(bytes)
                pendingBytes += UInt64(bytes.count)
                if pendingBytes >= Self.batchBytesMax { try flush() }
            }
            try flush()
            checkpoint.round = batch.last?.stamp
            try fileSystem.replace(checkpointPath, with: checkpoint.encoded())
        }
    }

    private func takeBatch(from rounds: inout ArraySlice<StoredRound>) -> [StoredRound] {
        var (batch, size): ([StoredRound], UInt64) = ([], 0)
        while size < Self.batchBytesMax, batch.count < Self.batchRoundsMax, let round = rounds.popFirst() {
            batch.append(round)
            size &+= round.bytes
        }
        return batch
    }

    private func finish(_ logs: [BackupLogIndex.File]) async throws {
        let untilMs = route.point.untilMs
        guard let mark = route.rounds.last?.mark?.name,
            let next = route.rounds.first(where: { $0.stamp.timeMs >= untilMs })?.mark?.name
        else { preconditionFailure("a route ends with a marked round that reaches its time") }
        let last = try await position(mark).mark(at: mark.stamp)
        // The eviction rules may have changed between the previous round and the restored time.
        let following = try await position(next)
        let seenMs = untilMs <= following.earlierRulesUntilMs ?? 0 ? untilMs : next.stamp.timeMs
        let sighting = StateSighting(
            try await state(at: seenMs),
            rulesSinceMs: following.rulesSinceMs,
            at: LogMark(timeMs: seenMs, indexes: last.indexes)
        )
        try folder.writeClusterState(try await state(at: untilMs))
        try BackupAssembly(fileSystem, folder.path).finish(
            route.point.manifest,
            of: route.record.snapshots,
            logs: logs,
            first: route.record.first,
            last: last,
            state: sighting
        )
    }

    private func position(_ mark: ArchiveName) async throws -> LogPosition {
        try LogPosition(decoding: try await read(mark), "\(store.location)/\(mark)")
    }

    private func state(at timeMs: UInt64) async throws -> [UInt8] {
        guard let name = route.state(at: timeMs) else { return Base64.decode(route.record.state) ?? [] }
        return try await read(name)
    }

    private func read(_ name: ArchiveName) async throws -> [UInt8] {
        do { return try await store.read(name) } catch  where error.isLoss {
            throw ArchiveLoss(name: name, cause: error)
        }
    }

    private func bytes(of rounds: some Sequence<StoredRound>) -> UInt64 { rounds.map(\.bytes).reduce(0, &+) }
}

extension ArchiveName {
    /// The node that stored a `LogObject`; nil for any other object.
    ///
    /// Swift 6.3's optimizer crashes if it inlines this into `fetchLog`.
    @inline(never)
    fileprivate var shipper: UInt64? { if case .log(let node) = content { node } else { nil } }
}

import DequeModule
import KVBase
import KVEnvironment
import KVStorage
import KVTransport

/// Receives one snapshot, chunk by chunk, into a folder next to the group's tablets.
///
/// The reply to the manifest lists the tables kept from earlier transfers, so that the sender skips them. A worker
/// writes the chunks in order.
///
/// SENDABLE: touched on the home scheduler; the worker's job carries its own copies.
final class SnapshotReceiver: @unchecked Sendable {
    struct Refusal: Error, CustomStringConvertible {
        let reason: String
        var description: String { reason }
    }

    let group: GroupID
    let transfer: UInt64
    let sender: NodeID
    let folder: String
    private(set) var manifest: SnapshotManifest?
    /// Whether the whole snapshot is durable.
    private(set) var isComplete = false
    private(set) var chunks: UInt64 = 0
    /// The total size of the tables received so far, including tables from earlier transfers.
    private(set) var tableBytes: UInt64 = 0
    var lastHeard: UInt64
    /// The size of the whole snapshot, which `TransferLimits` needs.
    var announcedBytes: UInt64 = 0

    private let fileSystem: any FileSystem
    private let workers: any WorkerPool
    private let home: any Scheduler
    private let report: (SnapshotProgress) -> Void
    private var queue: Deque<SnapshotChunk> = []
    private var isWriting = false
    /// Whether a refusal has been sent to the sender.
    private(set) var isRefused = false
    private var heldFiles: [UInt32] = []
    private let state: FileState

    /// The maximum number of queued chunks, which is larger than the sender's window.
    private static let queueMax = 64

    /// The file that is being written.
    ///
    /// SENDABLE: only one job uses it at a time; the home scheduler starts each job after the previous job has ended.
    private final class FileState: @unchecked Sendable {
        let tables: ReceivedSSTables
        var file: (any File)?
        var offset: UInt64 = 0
        var manifest: SnapshotManifest?
        /// All files of the snapshot.
        var paths: Set<String> = []
        /// The expected files, in order.
        ///
        /// For an SSTable, `table` is the file's name in `ReceivedSSTables`.
        var files: [(file: SnapshotManifest.SentFile, table: String?)] = []
        var next = 0
        /// The files that this node already has, as indexes into the snapshot manifest's file list.
        var heldFiles: [UInt32] = []
        /// The tables that this node has, with their paths in the snapshot.
        var held: [(table: String, path: String)] = []
        var tableBytes: UInt64 = 0
        /// The folder and the tables of a complete snapshot that this one replaces.
        var previous: (folder: String, held: [(table: String, path: String)])?

        init(_ tables: ReceivedSSTables) { self.tables = tables }
    }

    init(
        group: GroupID,
        transfer: UInt64,
        sender: NodeID,
        folder: String,
        tables: ReceivedSSTables,
        fileSystem: any FileSystem,
        workers: any WorkerPool,
        home: any Scheduler,
        now: UInt64,
        report: @escaping (SnapshotProgress) -> Void
    ) {
        self.group = group
        self.transfer = transfer
        self.sender = sender
        self.folder = folder
        self.fileSystem = fileSystem
        self.workers = workers
        self.home = home
        self.report = report
        state = FileState(tables)
        lastHeard = now
    }

    /// Takes over the tables and the folder of a complete snapshot that was not installed; call it before `receive`.
    func succeed(_ old: SnapshotReceiver) { state.previous = (old.folder, old.state.held) }

    func receive(_ chunk: SnapshotChunk, now: UInt64) {
        assert(home.isCurrentOrIdle)
        guard !isRefused else { return }
        lastHeard = now
        // The sender missed the final acknowledgement, so repeat it.
        guard !isComplete else { return reportProgress() }
        guard queue.count < Self.queueMax else {
            return refuse("more than \(Self.queueMax) chunks are waiting to be written")
        }
        queue.append(chunk)
        writeNext()
    }

    private func reportProgress() {
        report(
            SnapshotProgress(
                group: group,
                transfer: transfer,
                state: .receiving,
                chunks: chunks,
                heldFiles: chunks == 1 ? heldFiles : []
            )
        )
    }

    private func refuse(_ reason: String) {
        guard !isRefused else { return }
        isRefused = true
        queue = []
        report(SnapshotProgress(group: group, transfer: transfer, state: .refused, chunks: chunks, reason: reason))
    }

    private func writeNext() {
        guard !isWriting, let chunk = queue.popFirst() else { return }
        isWriting = true
        let (state, fileSystem, folder) = (state, fileSystem, folder)
        workers.submit { [weak self, home] in
            let result = Result { try Self.write(chunk, state, fileSystem, folder) }
            home.execute { [weak self] in self?.written(chunk, result) }
        }
    }

    private enum Taken {
        case written
        /// The chunk is a duplicate or follows a gap; the sender resumes from the reported progress.
        case outOfOrder
    }

    private func written(_ chunk: SnapshotChunk, _ result: Result<Taken, any Error>) {
        isWriting = false
        if chunk.file == SnapshotManifest.fileName { removeStrays() }
        switch result {
        case .failure(let error):
            refuse((error as? Refusal)?.reason ?? "\(error)")
        case .success(.outOfOrder):
            reportProgress()
            writeNext()
        case .success(.written):
            chunks += 1
            manifest = state.manifest
            heldFiles = state.heldFiles
            tableBytes = state.tableBytes
            if chunk.endsSnapshot { isComplete = true }
            reportProgress()
            writeNext()
        }
    }

    /// Deletes the tables that this snapshot does not use, in the background so that the sender need not wait.
    private func removeStrays() {
        workers.discard(Self.strays(folder), on: fileSystem)
        if let previous = state.previous.take(), previous.folder != folder {
            workers.discard(previous.folder, on: fileSystem)
        }
    }

    // MARK: On the worker

    private static func write(
        _ chunk: SnapshotChunk,
        _ state: FileState,
        _ fileSystem: any FileSystem,
        _ folder: String
    ) throws -> Taken {
        guard CRC32C.checksum(chunk.bytes) == chunk.checksum else {
            throw Refusal(reason: "a chunk fails its checksum")
        }
        guard let manifest = state.manifest else {
            try begin(chunk, state, fileSystem, folder)
            return .written
        }
        if chunk.file == SnapshotManifest.fileName { return .outOfOrder }
        guard state.paths.contains(chunk.file) else {
            throw Refusal(reason: "file \(chunk.file) is not in the manifest")
        }
        let here = state.file == nil ? 0 : state.offset
        guard state.next < state.files.count, chunk.offset == here else { return .outOfOrder }
        let (expected, table) = state.files[state.next]
        guard expected.path == chunk.file else { return .outOfOrder }
        if state.file == nil {
            state.file = try fileSystem.open(folder + "/" + chunk.file, .createNew)
            state.offset = 0
        }
        guard let file = state.file else { throw Refusal(reason: "\(chunk.file) cannot be written") }
        try chunk.bytes.withUnsafeBytes { try file.write($0, at: chunk.offset) }
        state.offset += UInt64(chunk.bytes.count)
        // Start writeback now; flushing the whole file in the final sync would delay the log's syncs.
        file.startWriteback(chunk.offset..<state.offset)
        if chunk.endsFile {
            guard state.offset == expected.size else {
                throw Refusal(reason: "\(chunk.file) has \(state.offset) bytes, \(expected.size) expected")
            }
            try file.synchronize()
            file.close()
            state.file = nil
            state.next += 1
            if let table { try take(expected, as: table, state, fileSystem, folder) }
        }
        if chunk.endsSnapshot {
            guard state.next == state.files.count else {
                throw Refusal(reason: "the snapshot ends after \(state.next) of \(state.files.count) files")
            }
            for (table, path) in state.held { try state.tables.link(table, at: folder + "/" + path) }
            for part in manifest.parts { try fileSystem.synchronizeDirectory("\(folder)/\(part.shard)") }
            try fileSystem.synchronizeDirectory(folder)
        }
        return .written
    }

    /// Moves a complete table to `ReceivedSSTables`, where it outlasts this transfer.
    private static func take(
        _ file: SnapshotManifest.SentFile,
        as table: String,
        _ state: FileState,
        _ fileSystem: any FileSystem,
        _ folder: String
    ) throws {
        let path = folder + "/" + file.path
        guard try SSTableCheck.uid(fileSystem, path) == file.tableUID else {
            throw Refusal(reason: "\(file.path) is not the table that the manifest lists")
        }
        try state.tables.take(path, as: table)
        state.held.append((table, file.path))
        state.tableBytes += file.size
    }

    private static func begin(
        _ chunk: SnapshotChunk,
        _ state: FileState,
        _ fileSystem: any FileSystem,
        _ folder: String
    ) throws {
        guard chunk.file == SnapshotManifest.fileName else {
            throw Refusal(reason: "the transfer does not begin with its manifest")
        }
        var manifest = try SnapshotManifest(decoding: chunk.bytes)
        (manifest.loggedTime, manifest.termStarts) = (chunk.loggedTime, TermStarts(numbers: chunk.termStarts))
        guard manifest.index == chunk.index, manifest.term == chunk.term else {
            throw Refusal(reason: "the manifest's index differs from the snapshot's")
        }
        if let previous = state.previous {
            for (table, path) in previous.held { try state.tables.takeBack(table, from: previous.folder + "/" + path) }
        }
        try fileSystem.removeTree(folder)
        let strayBytes = try sort(manifest.files, uids: chunk.tableUIDs, state, strays: strays(folder))
        let needed = state.files.reduce(0) { $0 + $1.file.size }
        let free = try fileSystem.freeSpace(parentDirectory(of: folder)) + strayBytes
        guard needed < free else {
            throw Refusal(
                reason:
                    "its disk has \(free) bytes free, but the snapshot needs \(needed): free disk space on that node"
            )
        }
        try fileSystem.createDirectory(folder)
        for part in manifest.parts { try fileSystem.createDirectory("\(folder)/\(part.shard)") }
        state.manifest = manifest
    }

    /// The folder to which obsolete tables from earlier transfers are moved for deletion.
    private static func strays(_ folder: String) -> String { folder + "-strays" }

    /// Determines which files are already here and which must be sent; returns the size of the obsolete tables.
    private static func sort(
        _ files: [SnapshotManifest.SentFile],
        uids: [UInt64],
        _ state: FileState,
        strays: String
    ) throws -> UInt64 {
        var names: [String?] = Array(repeating: nil, count: files.count)
        var all: Set<String> = []
        // Older senders give no UIDs, so all their tables are sent and none is kept for reuse.
        for (fileIndex, uid) in uids.enumerated() where uids.count == files.count && uid != 0 {
            let name = ReceivedSSTables.name(uid: uid, size: files[fileIndex].size)
            if SSTableCheck.isTable(files[fileIndex].path), all.insert(name).inserted { names[fileIndex] = name }
        }
        let (held, strayBytes) = try state.tables.keep(only: all, strays: strays)
        for (fileIndex, file) in files.enumerated() {
            state.paths.insert(file.path)
            if let name = names[fileIndex], held.contains(name) {
                state.heldFiles.append(UInt32(fileIndex))
                state.held.append((name, file.path))
                state.tableBytes += file.size
            } else {
                let sent = SnapshotManifest.SentFile(
                    path: file.path,
                    size: file.size,
                    tableUID: names[fileIndex] == nil ? 0 : uids[fileIndex]
                )
                state.files.append((sent, names[fileIndex]))
            }
        }
        return strayBytes
    }
}

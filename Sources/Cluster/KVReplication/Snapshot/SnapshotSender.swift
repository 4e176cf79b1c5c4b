import KVBase
import KVEnvironment
import KVStorage
import KVTransport

/// Sends one snapshot of a group to one node: a window of chunks at a time, each read from its file by a worker when there is room, each table
/// after a look at its checksums: what is damaged here is not handed on.
///
/// Chunks are numbered; the receiver says how many it has in order. What got lost with a connection is sent again from there, and from
/// the start to a receiver that knows nothing of the transfer any more: the snapshot itself is made once. Its answer to the manifest says which
/// tables it has from earlier transfers: they are left out.
///
/// SENDABLE: touched on the home scheduler; the workers' jobs carry their own copies.
final class SnapshotSender: @unchecked Sendable {
    let group: GroupID
    let transfer: UInt64
    let target: NodeID
    let manifest: SnapshotManifest
    let folder: String
    /// When the receiver last said that it got on.
    private(set) var lastHeard: UInt64
    /// When chunks were sent again last.
    private var lastRewound: UInt64
    /// Whether the receiver has everything and its core was told.
    private(set) var isDelivered = false
    /// Whether the receiver's core was told a second time.
    var wasToldAgain = false

    private let chunkBytes: Int
    private let fileSystem: any FileSystem
    private let workers: any WorkerPool
    private let home: any Scheduler
    private let send: (SnapshotChunk) -> Bool
    private let delivered: () -> Void
    private let failed: (any Error) -> Void
    private var sentCount: UInt64 = 0
    private var acknowledged: UInt64 = 0
    private var isReading = false
    private var isOver = false
    private var unsent: SnapshotChunk?
    private var position: (file: Int, offset: UInt64) = (0, 0)
    /// Where each chunk that may be sent again begins, by its number; the first is the manifest.
    private var positions: [UInt64: (file: Int, offset: UInt64)] = [:]
    /// Grows when chunks are sent again, so that a read of before is not taken for the next.
    private var reading: UInt64 = 0
    /// What is sent: all files but those that the receiver has.
    private var files: [SnapshotManifest.SentFile]
    /// How many bytes are before each file that is sent, and in the end all of them.
    private var bytesBefore: [UInt64] = []
    private var total: UInt64?
    /// When the transfer began.
    let began: UInt64
    /// How many bytes the snapshot has.
    let totalBytes: UInt64
    /// How many of them the receiver had before.
    private(set) var heldBytes: UInt64 = 0
    /// How many were sent, counted again where they were sent again.
    private(set) var sentBytes: UInt64 = 0
    /// How many the receiver has.
    var arrivedBytes: UInt64 {
        let next = positions[acknowledged] ?? position
        return heldBytes + bytesBefore[next.file] + next.offset
    }

    /// Whether the receiver has accepted or refused anything.
    var wasAnswered = false

    /// How many chunks may be on their way.
    private static let window: UInt64 = 8
    /// After so long without a sign of the receiver what it has not acknowledged is sent again.
    private static let resendNanoseconds: UInt64 = 3_000_000_000

    init(
        group: GroupID,
        transfer: UInt64,
        target: NodeID,
        manifest: SnapshotManifest,
        folder: String,
        chunkBytes: Int,
        fileSystem: any FileSystem,
        workers: any WorkerPool,
        home: any Scheduler,
        now: UInt64,
        send: @escaping (SnapshotChunk) -> Bool,
        delivered: @escaping () -> Void,
        failed: @escaping (any Error) -> Void
    ) {
        self.group = group
        self.transfer = transfer
        self.target = target
        self.manifest = manifest
        self.folder = folder
        self.chunkBytes = chunkBytes
        self.fileSystem = fileSystem
        self.workers = workers
        self.home = home
        self.send = send
        self.delivered = delivered
        self.failed = failed
        lastHeard = now
        lastRewound = now
        began = now
        files = manifest.files
        totalBytes = files.reduce(0) { $0 + $1.size }
        leaveOut([])
    }

    /// Leaves out the files at these places of the manifest.
    private func leaveOut(_ held: [UInt32]) {
        let held = Set(held)
        // Only tables are known to be the same.
        files = manifest.files.enumerated().filter { index, file in
            file.tableUID == 0 || !held.contains(UInt32(index))
        }.map(\.element)
        bytesBefore = files.reduce(into: [0]) { $0.append(($0.last ?? 0) + $1.size) }
        heldBytes = totalBytes - (bytesBefore.last ?? 0)
    }

    /// Sends the manifest.
    func begin() {
        let isAll = manifest.files.isEmpty
        var first = chunk(
            SnapshotManifest.fileName,
            offset: 0,
            bytes: manifest.encoded,
            endsFile: true,
            endsSnapshot: isAll
        )
        first.tableUIDs = manifest.files.map(\.tableUID)
        leave(first)
        if isAll { total = 1 }
    }

    /// The receiver got on; `held` are the places of the files that it has, said in answer to the manifest.
    func progressed(chunks: UInt64, held: [UInt32], now: UInt64) {
        guard !isOver, chunks <= sentCount, !isDelivered else { return }
        // Nothing at all: it was started anew, and knows nothing of this transfer.
        if chunks == 0, acknowledged > 0 { return rewind(to: 0, now: now) }
        if chunks > acknowledged { lastHeard = now }
        if acknowledged == 0, chunks > 0 { leaveOut(held) }
        for number in acknowledged..<max(acknowledged, chunks) { positions[number] = nil }
        acknowledged = max(acknowledged, chunks)
        if let total, acknowledged == total, !isDelivered {
            isDelivered = true
            delivered()
        }
        sendMore()
    }

    /// Tries again what the transport did not take, and reads on where there is room.
    func sendMore() {
        guard !isOver else { return }
        if let chunk = unsent {
            unsent = nil
            leave(chunk)
            guard unsent == nil else { return }
        }
        // The answer to the manifest says what is to be sent.
        guard !isReading, total == nil, acknowledged > 0, sentCount - acknowledged < Self.window else { return }
        readNext()
    }

    /// Sends again what was not acknowledged for long; then tries to go on.
    func tick(now: UInt64) {
        guard !isOver else { return }
        let quietSince = max(lastHeard, lastRewound)
        if !isDelivered, sentCount > acknowledged, now > quietSince + Self.resendNanoseconds {
            rewind(to: acknowledged, now: now)
        } else {
            sendMore()
        }
    }

    /// Sends everything once more, to a receiver that says it has nothing.
    func beginAgain(now: UInt64) {
        guard !isOver else { return }
        isDelivered = false
        wasToldAgain = false
        rewind(to: 0, now: now)
    }

    /// Goes back to a chunk that may have been lost.
    private func rewind(to number: UInt64, now: UInt64) {
        lastRewound = now
        reading += 1
        isReading = false
        unsent = nil
        total = nil
        sentCount = number
        acknowledged = number
        if number == 0 {
            positions = [:]
            position = (0, 0)
            leaveOut([])
            begin()
        } else if let known = positions[number] {
            position = known
        }
        sendMore()
    }

    /// Nothing is sent any more.
    func end() {
        isOver = true
    }

    private func leave(_ chunk: SnapshotChunk) {
        guard send(chunk) else {
            unsent = chunk
            return
        }
        sentCount += 1
        sentBytes += UInt64(chunk.bytes.count)
    }

    private func readNext() {
        isReading = true
        positions[sentCount] = position
        let turn = reading
        let (path, size) = (files[position.file].path, files[position.file].size)
        let offset = position.offset
        let count = Int(min(UInt64(chunkBytes), size - offset))
        let (fileSystem, folder) = (fileSystem, folder)
        workers.submit { [weak self, home] in
            let bytes = Result { try Self.read(count, at: offset, of: folder + "/" + path, fileSystem) }
            home.execute { [weak self] in self?.chunkRead(bytes, turn) }
        }
    }

    private func chunkRead(_ result: Result<[UInt8], any Error>, _ turn: UInt64) {
        guard turn == reading else { return }
        isReading = false
        guard !isOver else { return }
        switch result {
        case .failure(let error):
            isOver = true
            failed(error)
        case .success(let bytes):
            let (path, size) = (files[position.file].path, files[position.file].size)
            let offset = position.offset
            let endsFile = offset + UInt64(bytes.count) == size
            let endsSnapshot = endsFile && position.file == files.count - 1
            position = endsFile ? (position.file + 1, 0) : (position.file, offset + UInt64(bytes.count))
            if endsSnapshot { total = sentCount + 1 }
            leave(chunk(path, offset: offset, bytes: bytes, endsFile: endsFile, endsSnapshot: endsSnapshot))
            sendMore()
        }
    }

    private func chunk(
        _ file: String,
        offset: UInt64,
        bytes: [UInt8],
        endsFile: Bool,
        endsSnapshot: Bool
    ) -> SnapshotChunk {
        SnapshotChunk(
            group: group,
            transfer: transfer,
            index: manifest.index,
            term: manifest.term,
            file: file,
            offset: offset,
            endsFile: endsFile,
            endsSnapshot: endsSnapshot,
            checksum: CRC32C.checksum(bytes),
            bytes: bytes
        )
    }

    private static func read(
        _ count: Int,
        at offset: UInt64,
        of path: String,
        _ fileSystem: any FileSystem
    ) throws -> [UInt8] {
        // A table whose bits turned over would take the place of a good one.
        if offset == 0, SSTableCheck.isTable(path) { try SSTableCheck.run(fileSystem, path) }
        let file = try fileSystem.open(path, .read)
        defer { file.close() }
        var bytes = [UInt8](repeating: 0, count: count)
        let got = try bytes.withUnsafeMutableBytes { try file.read(into: $0, at: offset) }
        guard got == count else { throw FileError(.read, path: path, reason: .inputOutput) }
        return bytes
    }
}

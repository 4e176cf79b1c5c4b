import KVBase
import KVEnvironment
import KVStorage
import KVTransport

/// Sends one snapshot to one node, with a window of chunks in flight.
///
/// A worker reads each chunk, and first verifies each table's checksums so that damage does not spread.
///
/// The receiver acknowledges the number of chunks received in order. Lost chunks are resent from there, or from the
/// start if the receiver has forgotten the transfer; the snapshot is created only once. Tables that the receiver lists
/// in its answer to the manifest are skipped.
///
/// SENDABLE: touched on the home scheduler; the workers' jobs carry their own copies.
final class SnapshotSender: @unchecked Sendable {
    let group: GroupID
    let transfer: UInt64
    let target: NodeID
    let manifest: SnapshotManifest
    let folder: String
    /// When the receiver last reported progress, in monotonic nanoseconds.
    private(set) var lastHeard: UInt64
    /// When chunks were last resent.
    private var lastRewound: UInt64
    /// Whether the receiver has all the data and was told to install it.
    private(set) var isDelivered = false
    /// Whether the receiver has been told a second time to install the snapshot.
    var wasToldAgain = false
    /// Whether the log keeps the entries after this snapshot; it stops once it has outgrown its limit.
    var retainsLog = true

    /// The size of future chunks; changing it does not affect the chunks that were already read.
    var chunkBytes: Int
    /// Nil unless the receiver is a standby replica.
    var pace: StandbyPace?
    /// The size of each unacknowledged chunk, by chunk number.
    ///
    /// A resent chunk must keep its size, because the receiver reports its progress as a number of chunks.
    private var sizes: [UInt64: Int] = [:]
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
    /// The file and offset at which each unacknowledged chunk starts, so that the chunk can be resent.
    ///
    /// The keys are chunk numbers; the first chunk is the manifest.
    private var positions: [UInt64: (file: Int, offset: UInt64)] = [:]
    /// Incremented on each rewind, so that the results of earlier reads are discarded.
    private var reading: UInt64 = 0
    /// The files to send, which exclude those that the receiver has.
    private var files: [SnapshotManifest.SentFile]
    /// Prefix sums of the sizes of `files`; the last element is the total.
    private var bytesBefore: [UInt64] = []
    private var total: UInt64?
    /// When the transfer began.
    let began: UInt64
    let totalBytes: UInt64
    /// The bytes that the receiver already had from earlier transfers.
    private(set) var heldBytes: UInt64 = 0
    /// The bytes sent, including resends.
    private(set) var sentBytes: UInt64 = 0
    /// The bytes that the receiver has so far.
    var arrivedBytes: UInt64 {
        let next = positions[acknowledged] ?? position
        return heldBytes + bytesBefore[next.file] + next.offset
    }

    /// Whether the receiver has accepted or refused anything.
    var wasAnswered = false
    /// Whether the receiver has accepted the transfer, and still lacks data.
    var isFlowing: Bool { wasAnswered && !isDelivered }

    /// The maximum number of chunks that have been sent but not yet acknowledged.
    private static let window: UInt64 = 8
    /// Unacknowledged chunks are resent after this long without progress.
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

    /// Skips the files with these indexes in the manifest.
    private func leaveOut(_ held: [UInt32]) {
        let held = Set(held)
        // Only tables can be skipped, because only they have a UID.
        files = manifest.files.enumerated().filter { index, file in
            file.tableUID == 0 || !held.contains(UInt32(index))
        }.map(\.element)
        bytesBefore = files.reduce(into: [0]) { $0.append(($0.last ?? 0) + $1.size) }
        heldBytes = totalBytes - (bytesBefore.last ?? 0)
    }

    /// Sends the manifest.
    func begin() {
        assert(home.isCurrentOrIdle)
        let isAll = manifest.files.isEmpty
        var first = chunk(
            SnapshotManifest.fileName,
            offset: 0,
            bytes: manifest.encoded,
            endsFile: true,
            endsSnapshot: isAll
        )
        first.tableUIDs = manifest.files.map(\.tableUID)
        (first.loggedTime, first.termStarts) = (manifest.loggedTime, manifest.termStarts.numbers)
        leave(first)
        if isAll { total = 1 }
    }

    /// Handles an acknowledgement.
    ///
    /// If the acknowledgement is for the manifest, `held` lists the files that the receiver already has.
    func progressed(chunks: UInt64, held: [UInt32], now: UInt64) {
        assert(home.isCurrentOrIdle)
        guard !isOver, chunks <= sentCount, !isDelivered else { return }
        // If the acknowledged count falls back to zero, the receiver has restarted and forgotten this transfer.
        if chunks == 0, acknowledged > 0 { return rewind(to: 0, now: now) }
        if chunks > acknowledged { lastHeard = now }
        if acknowledged == 0, chunks > 0 { leaveOut(held) }
        for number in acknowledged..<max(acknowledged, chunks) { (positions[number], sizes[number]) = (nil, nil) }
        acknowledged = max(acknowledged, chunks)
        if let total, acknowledged == total, !isDelivered {
            isDelivered = true
            delivered()
        }
        sendMore()
    }

    /// Retries a chunk that the transport refused, and reads the next one if the window has room.
    func sendMore() {
        assert(home.isCurrentOrIdle)
        guard !isOver else { return }
        if let chunk = unsent {
            unsent = nil
            leave(chunk)
            guard unsent == nil else { return }
        }
        // Wait for the answer to the manifest, which determines the files to send.
        guard !isReading, total == nil, acknowledged > 0, pace?.maySend != false,
            sentCount - acknowledged < (pace == nil ? Self.window : StandbyPace.window)
        else { return }
        readNext()
    }

    /// Resends chunks whose acknowledgement is overdue, then continues sending.
    func tick(now: UInt64) {
        assert(home.isCurrentOrIdle)
        guard !isOver else { return }
        let quietSince = max(lastHeard, lastRewound)
        if !isDelivered, sentCount > acknowledged, now > quietSince + Self.resendNanoseconds {
            rewind(to: acknowledged, now: now)
        } else {
            sendMore()
        }
    }

    /// Restarts the transfer from the beginning, because the receiver has lost it.
    func beginAgain(now: UInt64) {
        assert(home.isCurrentOrIdle)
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
            (positions, sizes) = ([:], [:])
            position = (0, 0)
            leaveOut([])
            begin()
        } else if let known = positions[number] {
            position = known
        }
        sendMore()
    }

    func end() {
        assert(home.isCurrentOrIdle)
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
        let count = sizes[sentCount] ?? Int(min(UInt64(min(chunkBytes, pace?.chunkBytesMax ?? .max)), size - offset))
        pace?.spend(count)
        sizes[sentCount] = count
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
        // Verify the table first, so that a corrupt copy cannot replace the follower's good one.
        if offset == 0, SSTableCheck.isTable(path) { try SSTableCheck.run(fileSystem, path) }
        let file = try fileSystem.open(path, .read)
        defer { file.close() }
        var bytes = [UInt8](repeating: 0, count: count)
        let got = try bytes.withUnsafeMutableBytes { try file.read(into: $0, at: offset) }
        guard got == count else { throw FileError(.read, path: path, reason: .inputOutput) }
        return bytes
    }
}

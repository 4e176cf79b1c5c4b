import KVAdminModel
import KVBackup
import KVBase
import KVObjectStore
import KVRequests
import KVService
import Synchronization

/// Does the director's jobs on one node.
final class ArchiveWorker: Sendable {
    /// One director sends up to three jobs at a time; the remaining capacity is for jobs of deposed directors.
    private static let jobsMax = 8
    private static let pieceBytes = 1 << 20

    private struct State {
        var jobCount = 0
        /// The newest backup that asked for a snapshot, and the id of the snapshot if it still exists.
        var backup: Stamp?
        var snapshot: String?
        /// When the rate limit allows the next piece of a file, on the monotonic clock.
        var nextPieceNanoseconds: UInt64 = 0
        var uploadedBytes: UInt64 = 0
    }

    private let host: ArchiveHost
    private let access: StoreAccess
    private let state = Mutex(State())

    init(_ host: ArchiveHost) { (self.host, access) = (host, StoreAccess(host)) }

    var uploadedBytes: UInt64 { state.withLock { $0.uploadedBytes } }

    func ship(_ reads: [LogRead], as round: Stamp, to claim: Claim) async throws -> Shipment {
        try await bounded {
            let (object, shipment) = try await LogCollector(host).collect(reads)
            guard shipment.bytes > 0 else { return shipment }
            let (node, bytes) = (UInt64(await host.status().node) ?? 0, object.encoded)
            try await access.store(for: claim).store(bytes, as: .log(node: node), round)
            state.withLock { $0.uploadedBytes += UInt64(bytes.count) }
            return shipment
        }
    }

    /// Takes a snapshot, and releases the previous one.
    ///
    /// A node allows only a few snapshots, and directors that die must not use them up.
    func capture(_ groups: [UInt32], for backup: Stamp) async throws -> HeldSnapshot {
        let outdated = ServiceError(.unavailable, "a newer backup has begun")
        let isNewest = state.withLock { state in
            if backup.term >= state.backup?.term ?? 0 { state.backup = backup }
            return state.backup == backup
        }
        guard isNewest else { throw outdated }
        release()
        let ids = groups.map { GroupID($0) }
        let held = try await answer { host.backups.beginBackup(.current, of: ids, completion: $0) }
        let isKept = state.withLock { state in
            if state.backup == backup { state.snapshot = held.id }
            return state.backup == backup
        }
        guard isKept else {
            release(held.id)
            throw outdated
        }
        return held
    }

    /// Deletes a snapshot, or else the one that this worker holds; uploads from it then fail.
    func release(_ snapshot: String? = nil) {
        let id = state.withLock { state -> String? in
            guard snapshot == nil || snapshot == state.snapshot else { return snapshot }
            return state.snapshot.take()
        }
        if let id { host.backups.endBackup(id) { _ in } }
    }

    /// Reads the file twice, because the object's name contains its checksum.
    func upload(
        _ file: SourceFile,
        for backup: Stamp,
        to claim: Claim,
        bytesPerSecond: UInt64
    ) async throws -> ArchiveName {
        try await bounded {
            let store = try await access.store(for: claim)
            var (offset, checksum): (UInt64, UInt32) = (0, 0)
            func next() async throws -> [UInt8]? {
                guard offset < file.size else { return nil }
                let piece = try await read(file, at: offset)
                (offset, checksum) = (offset + UInt64(piece.count), CRC32C.checksum(piece, seed: checksum))
                return piece
            }
            while try await next() != nil {}
            let name = ArchiveName(backup, file.content, size: file.size, checksum: checksum)
            (offset, checksum) = (0, 0)
            try await store.upload(name.description) {
                guard let piece = try await next() else {
                    guard checksum == name.checksum else { throw Self.unreadable(file, "changed between two reads") }
                    return nil
                }
                try await pace(piece.count, bytesPerSecond)
                return piece
            }
            return name
        }
    }

    /// Opens the destination afresh, and writes, reads, lists and deletes there.
    func probe(_ claim: Claim) async throws {
        let store = try await StoreAccess(host).store(for: claim)
        let (name, bytes) = ("\(ArchiveFormat.probesPrefix)node-\(await host.status().node)", Array("probe\n".utf8))
        try await store.put(name, bytes)
        let (found, listed) = (try await store.get(name), try await store.listAll(prefix: name))
        try await store.delete([name])
        guard found == bytes, listed.contains(StoredObject(name: name, size: UInt64(bytes.count))) else {
            throw BackupError(.usage, "\(store.location) does not show an object right after it was written")
        }
    }

    private func read(_ file: SourceFile, at offset: UInt64) async throws -> [UInt8] {
        let path = "\(file.group)/\(file.shard)/\(file.name)"
        let count = Int(min(file.size - offset, UInt64(Self.pieceBytes)))
        let piece = try await answer {
            host.backups.readBackup(file.snapshot, path: path, offset: offset, count: count, completion: $0)
        }
        guard !piece.isEmpty else { throw Self.unreadable(file, "ends at \(offset) of \(file.size) bytes") }
        return piece
    }

    private static func unreadable(_ file: SourceFile, _ fact: String) -> ServiceError {
        ServiceError(.corruption, "\(file.name) of shard \(file.shard) \(fact); check this node's disk")
    }

    /// Waits for a piece's turn; all uploads of the node share the rate.
    private func pace(_ count: Int, _ bytesPerSecond: UInt64) async throws {
        let now = host.clock.monotonicNanoseconds
        let turn = state.withLock { state in
            state.uploadedBytes += UInt64(count)
            guard bytesPerSecond > 0 else { return now }
            let turn = max(now, state.nextPieceNanoseconds)
            state.nextPieceNanoseconds = turn + UInt64(count) * 1_000_000_000 / bytesPerSecond
            return turn
        }
        if turn > now { try await host.sleep(.nanoseconds(turn - now)) }
    }

    /// Bounds the memory of jobs that wait for slow storage.
    private func bounded<Value>(_ job: () async throws -> Value) async throws -> Value {
        let count = state.withLock { state in
            state.jobCount += 1
            return state.jobCount
        }
        defer { state.withLock { $0.jobCount -= 1 } }
        guard count <= Self.jobsMax else {
            throw ServiceError(.overloaded, "\(Self.jobsMax) uploads are still waiting for the destination; check it")
        }
        return try await job()
    }
}

import KVBase
import KVCollections
import KVRequests
import KVShard
import KVStorage

/// A consistent read of keys in several shards of one group.
///
/// It consists of `get` and `head` requests, and needs no log entry.
struct GroupRead: Sendable {
    /// The encoded replies to consecutive reads.
    struct Part: Sendable {
        /// The position of the first read that has no reply yet.
        var next = 0
        var replies: [UInt8] = []
    }

    private struct Read {
        /// The offset of the read's length in `bytes`.
        let start: UInt32
        let shard: ShardID
    }

    /// The state that all parts are read from.
    let position: ReadPosition
    /// The encoded request, which ends with the reads.
    let bytes: [UInt8]
    private var reads: [Read] = []
    private var shards: [ShardID: ShardReader<Tablet>] = [:]
    private let loggedTime: UInt64
    /// The maximum size of one part; larger answers are split.
    private let partBytesMax: Int

    /// Begins to read the group's current state.
    ///
    /// Unless `pin` is called, the group read becomes invalid when the next entry is applied.
    ///
    /// - Throws: if a key belongs to another group, or its shard is moving.
    init(
        _ request: UnsafeRawBufferPointer,
        at position: ReadPosition,
        _ machine: ShardGroupMachine,
        _ locate: ShardLocator,
        allowance: Allowance,
        partBytesMax: Int
    ) throws(ServiceError) {
        self.partBytesMax = partBytesMax
        guard let encoded = (try? Request(request, from: .logged))?.readsOfGroupRead else { throw Self.undecodable }
        (bytes, loggedTime, self.position) = (Array(request), machine.loggedTime, position)
        let group = position.group
        var reader = ByteReader(encoded)
        // A long read has far more keys than there are slots, so each slot is located only once.
        var shardOfSlot = [ShardID?](repeating: nil, count: encoded.count > 16 * Slot.count ? Slot.count : 0)
        // A read takes at least six bytes. Memory that stays unused costs nothing, unlike growing a long array.
        if !shardOfSlot.isEmpty { reads.reserveCapacity(encoded.count / 6) }
        while !reader.isAtEnd {
            let start = UInt32(request.count - reader.remaining)
            guard let read = try? reader.readLengthPrefixed(), let slot = Request.slot(of: read) else {
                throw Self.undecodable
            }
            if !shardOfSlot.isEmpty, let shard = shardOfSlot[Int(slot.rawValue)] {
                reads.append(Read(start: start, shard: shard))
                continue
            }
            let (shard, owner, epoch) = locate(slot)
            guard owner == group else { throw .apart("a key", in: group, "another key", in: owner) }
            reads.append(Read(start: start, shard: shard))
            if !shardOfSlot.isEmpty { shardOfSlot[Int(slot.rawValue)] = shard }
            guard shards.index(forKey: shard) == nil else { continue }
            guard var rows = machine.reader(of: shard, epoch) else {
                throw ServiceError(.moving, "shard \(shard) is moving or has moved; try again")
            }
            rows.allowance = allowance
            shards[shard] = rows
        }
    }

    private static var undecodable: ServiceError { ServiceError(.badRequest, "the reads cannot be decoded") }

    var count: Int { reads.count }

    /// The slots of the reads; a long read lists each slot only once.
    var places: [LockQueue.Place] {
        var isListed = [Bool](repeating: false, count: count > Slot.count ? Slot.count : 0)
        return reads.compactMap { read in
            guard let slot = withRequest(of: read, { Request.slot(of: $0) }) else { return nil }
            if !isListed.isEmpty, exchange(&isListed[Int(slot.rawValue)], with: true) { return nil }
            return LockQueue.Place(shard: read.shard, slot: slot)
        }
    }

    @inline(__always)
    private func withRequest<Result>(
        of read: Read,
        _ body: (UnsafeRawBufferPointer) throws -> Result
    ) rethrows -> Result {
        try bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes[Int(read.start)...]))
            // This cannot fail, because `init` has read the same bytes.
            return try body((try? reader.readLengthPrefixed()) ?? .empty)
        }
    }

    var hasManyReads: Bool { !Limit.homeGroupReadKeys.admits(count) }
    /// The approximate memory that the group read takes.
    var byteCount: Int { bytes.count + count * MemoryLayout<Read>.stride + shards.count * 128 }

    func reads(from tablet: Tablet) -> Bool { shards.values.contains { $0.store === tablet } }

    /// Takes a snapshot of each shard, so that the group read stays valid and any thread may read it.
    mutating func pin() {
        for index in shards.indices {
            let moment = shards.values[index].store.snapshot()
            shards.values[index].moment = moment
        }
    }

    /// Whether `machine` still serves all shards of this group read.
    ///
    /// If it does not, a tablet may have been deleted, because only an open answer keeps a replaced tablet.
    func isServed(by machine: ShardGroupMachine) -> Bool {
        shards.allSatisfy { shard, reader in
            machine.machine(of: shard).map { $0.store === reader.store && $0.serves($0.mark.epoch) } == true
        }
    }

    /// Answers reads from memory, up to the home scheduler's limits.
    ///
    /// If the result is `needsDisk`, a worker must fill the rest of `part`.
    func readInMemory(into part: inout Part, now: UInt64?) throws -> ShardReader<Tablet>.Progress {
        guard !hasManyReads else { return .needsDisk }
        let progress = try fill(&part, now: now, memoryOnly: true)
        return progress == .answered && part.next < count ? .needsDisk : progress
    }

    /// Finishes reading a part on a worker thread.
    ///
    /// Returns nil if a key has expired, in which case the leader must first log the current time.
    func read(continuing begun: Part, now: UInt64?) throws -> Part? {
        var part = begun
        guard try fill(&part, now: now, memoryOnly: false) == .answered else { return nil }
        guard let now, now > loggedTime else { return part }
        // Check the remaining keys for expiry now. An expired key restarts the whole read, which is impossible once a
        // part has been sent.
        for read in reads[part.next...] {
            guard try !needsTime(read, now: now) else { return nil }
        }
        return part
    }

    private func fill(_ part: inout Part, now: UInt64?, memoryOnly: Bool) throws -> ShardReader<Tablet>.Progress {
        let limit = memoryOnly ? Limit.homeGroupReadBytes : .groupReadPartBytes
        let bytesMax = memoryOnly ? min(limit.value, partBytesMax) : partBytesMax
        var isFull = false
        while part.next < count, !isFull {
            let progress = try look(at: reads[part.next], now: now, memoryOnly: memoryOnly) { reply in
                let size = part.replies.count + (reply.value?.count ?? 0)
                isFull = !limit.admits(size, under: bytesMax) && (memoryOnly || !part.replies.isEmpty)
                guard !isFull else { return }
                ReplyFormat.append(reply, tag: UInt64(part.next), to: &part.replies)
                part.next += 1
            }
            guard progress == .answered else { return progress }
        }
        return .answered
    }

    private func needsTime(_ read: Read, now: UInt64) throws -> Bool {
        try withRequest(of: read) { request in
            let key = Request.key(of: request) ?? .empty
            return try shards[read.shard]?.look(at: key, wantsValue: false, (loggedTime, now), false) { _ in }
                != .answered
        }
    }

    private func look(
        at read: Read,
        now: UInt64?,
        memoryOnly: Bool,
        _ body: (borrowing Reply) -> Void
    ) throws -> ShardReader<Tablet>.Progress {
        guard let reader = shards[read.shard] else { preconditionFailure("each read has its shard") }
        return try withRequest(of: read) { bytes in
            let request = try Request(bytes, from: .logged)
            let wallTime = now ?? loggedTime
            return try reader.read(request, loggedTime: loggedTime, wallTime: wallTime, memoryOnly: memoryOnly, body)
        }
    }
}

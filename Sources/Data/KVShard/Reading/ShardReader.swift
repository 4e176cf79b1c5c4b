package import KVBase
package import KVCollections
package import KVRequests
package import KVStorage

/// Reads one shard's rows, on any thread.
package struct ShardReader<Store: RowStore>: Sendable {
    package let shard: ShardID
    package let store: Store
    /// The snapshot to read from; nil reads the latest state.
    package var moment: Store.Snapshot?
    /// The memory limit for one command.
    ///
    /// A command that exceeds it returns `needsDisk`, even on a worker.
    package var heldBytesMax = Int.max
    /// The configured size limits, which may be higher than the built-in limits.
    ///
    /// Reads are not logged, so the limits come from the settings of the node that serves the read.
    package var allowance = Allowance()
    /// Replies longer than this may be sent in parts, and the first part has about this size.
    package var partBytes = 1 << 20
    let plantedBugs: PlantedBugs
    /// The shard's revision when the reader was made.
    let revision: UInt64

    package init(shard: ShardID, store: Store, revision: UInt64 = 0, plantedBugs: PlantedBugs = []) {
        self.revision = revision
        self.plantedBugs = plantedBugs
        self.shard = shard
        self.store = store
    }

    package enum Progress: Sendable, Equatable {
        case answered
        /// A block must be read: try again on a worker without `memoryOnly`.
        case needsDisk
        /// The key has expired according to the leader's clock, but not according to the logged time.
        ///
        /// The caller must log the current time, and then read again.
        case needsTime
    }

    /// Answers a get, a head, a collection read or a read-only transaction; other requests get an error reply.
    ///
    /// A transaction needs consistent rows. Without `moment`, it must run on the home scheduler, so that no entry is
    /// applied meanwhile.
    ///
    /// - Parameters:
    ///   - request: The read.
    ///   - loggedTime: The time of the last applied entry. Expiry by this time is final on all replicas.
    ///   - wallTime: The leader's clock; a stale read passes `loggedTime`.
    ///   - memoryOnly: Whether to give up instead of reading the disk.
    ///   - body: Called once if the result is `answered`. The reply's value is valid only during the call.
    /// - Returns: `answered`, or the reason to retry.
    /// - Throws: if a row is damaged or a file cannot be read.
    package func read(
        _ request: Request,
        loggedTime: UInt64,
        wallTime: UInt64,
        memoryOnly: Bool,
        _ body: (borrowing Reply) -> Void
    ) throws(ApplyError) -> Progress {
        let clocks = (loggedTime, wallTime)
        switch request.body {
        case .get: return try look(at: request.key, wantsValue: true, clocks, memoryOnly, body)
        case .head where request.flags.contains(.watches): return try watch(request.key, clocks, memoryOnly, body)
        case .head: return try look(at: request.key, wantsValue: false, clocks, memoryOnly, body)
        case .collection(let collection):
            let time = max(loggedTime, wallTime)
            if memoryOnly, try answerPacked(collection, request.key, at: time, body) { return .answered }
            return try run(collection, request, clocks, memoryOnly: memoryOnly, isInParts: false, body).progress
        case .transaction(let requests): return try transaction(requests, clocks, memoryOnly: memoryOnly, body)
        case .etcd(_, let command): return try readEtcd(command, in: request.slot, memoryOnly: memoryOnly, body)
        default:
            body(.failed(ServiceError(.badRequest, "operation \(request.operation) is not a read")))
            return .answered
        }
    }

    /// Answers a `head` that `watches` its key; the rows are at least as new as `revision`.
    @inline(never)
    private func watch(
        _ key: UnsafeRawBufferPointer,
        _ clocks: (logged: UInt64, wall: UInt64),
        _ memoryOnly: Bool,
        _ body: (borrowing Reply) -> Void
    ) throws(ApplyError) -> Progress {
        try look(at: key, wantsValue: false, clocks, memoryOnly) { reply in
            if reply.outcome == .absent {
                body(Reply(.absent, version: Absence.version(at: revision)))
            } else {
                body(reply)
            }
        }
    }

    /// Reads one key, checking its expiry against both the logged time and the leader's clock.
    package func look(
        at key: UnsafeRawBufferPointer,
        wantsValue: Bool,
        _ clocks: (logged: UInt64, wall: UInt64),
        _ memoryOnly: Bool,
        _ body: (borrowing Reply) -> Void
    ) throws(ApplyError) -> Progress {
        var paged: KeyRow?
        let progress = try lookAtRow(of: key, wantsValue: wantsValue, clocks, memoryOnly, &paged, body)
        guard let paged else { return progress }
        return try readPages(of: key, paged, clocks, memoryOnly: memoryOnly, isInParts: false) { result in
            switch result {
            case .success(let reply): reply.lend(body)
            case .failure(let refusal): body(.failed(refusal))
            }
        }.progress
    }

    /// Like `look`, but if the value must be read from pages, it only sets `paged` to the key's row.
    @inline(__always)
    func lookAtRow(
        of key: UnsafeRawBufferPointer,
        wantsValue: Bool,
        _ clocks: (logged: UInt64, wall: UInt64),
        _ memoryOnly: Bool,
        _ paged: inout KeyRow?,
        _ body: (borrowing Reply) -> Void
    ) throws(ApplyError) -> Progress {
        var progress = Progress.answered
        var damage: DecodingError?
        let presence = try withRow(key, wantsValue: wantsValue, memoryOnly) { row, omitted in
            do throws(DecodingError) {
                let stored = try StoredValue(row)
                guard !stored.answer(wantsValue: wantsValue, omittedBytes: omitted, clocks, body) else { return }
                if stored.isExpired(at: clocks.wall) { progress = .needsTime } else { paged = KeyRow(stored) }
            } catch {
                damage = error
            }
        }
        if let damage { throw .damagedRow(shard, damage) }
        switch presence {
        case .found:
            store.noteRead(of: key)
            return progress
        case .needsDisk: return .needsDisk
        case .absent:
            body(Reply(.absent))
            return .answered
        }
    }

    package func withRow(
        _ userKey: UnsafeRawBufferPointer,
        _ memoryOnly: Bool,
        _ body: (UnsafeRawBufferPointer) -> Void
    ) throws(ApplyError) -> RowPresence {
        try withRow(userKey, wantsValue: true, memoryOnly) { row, _ in body(row) }
    }

    /// Unless `wantsValue`, the row may lack the bytes of a long string, and `body` then gets their number.
    @inline(__always)
    package func withRow(
        _ userKey: UnsafeRawBufferPointer,
        wantsValue: Bool,
        _ memoryOnly: Bool,
        _ body: (UnsafeRawBufferPointer, _ omittedBytes: Int) -> Void
    ) throws(ApplyError) -> RowPresence {
        let result = TabletRows.withRowKey(of: userKey) { key -> Result<RowPresence, StorageError> in
            do throws(StorageError) {
                guard wantsValue else {
                    return .success(try store.withHead(key, at: moment, memoryOnly: memoryOnly, body))
                }
                return .success(try store.withRow(key, at: moment, memoryOnly: memoryOnly) { body($0, 0) })
            } catch {
                return .failure(error)
            }
        }
        switch result {
        case .success(let presence): return presence
        case .failure(let error): throw .storage(shard, error)
        }
    }
}

extension StoredValue {
    /// The length of a string in pages; nil if its row is damaged.
    @inline(never)
    private var pagedLength: Int? { (try? StringHeader(bytes))?.length }

    /// Answers a `get` or a `head`; returns false if the key has expired only by the leader's clock, or if pages must be read.
    @inline(__always)
    func answer(
        wantsValue: Bool,
        omittedBytes: Int,
        _ clocks: (logged: UInt64, wall: UInt64),
        _ body: (borrowing Reply) -> Void
    ) -> Bool {
        if isExpired(at: clocks.logged) {
            body(Reply(.absent))
        } else if isExpired(at: clocks.wall) {
            return false
        } else if wantsValue, kind.type != .string {
            body(.failed(.wrongType))
        } else if kind.isPagedString {
            guard !wantsValue, let length = pagedLength else { return false }
            body(Reply(.found, version: version, expiresAt: expiresAt, integer: Int64(length)))
        } else {
            let (length, value) = (Int64(bytes.count &+ omittedBytes), wantsValue ? bytes : nil)
            body(Reply(.found, version: version, expiresAt: expiresAt, integer: length, value: value, type: kind.type))
        }
        return true
    }
}

/// A snapshot of one shard's rows at one applied index.
///
/// Create it on the home scheduler and read it on any thread. Release it soon, because it keeps overwritten data alive.
package struct PinnedShard<Store: RowStore>: Sendable {
    /// Reads at the snapshot.
    let reader: ShardReader<Store>
    /// The shard's applied state at the snapshot.
    package let mark: TabletMark
    /// The group's logged time.
    ///
    /// A key that has expired by this time has expired permanently, on every replica.
    package var loggedTime: UInt64 = 0
    /// How far `loggedTime` is ahead of real time.
    package var millisecondsAhead: UInt64 = 0

    package var shard: ShardID { reader.shard }
}

extension ShardStateMachine {
    /// A reader of this shard, for any thread.
    package var reader: ShardReader<Store> {
        ShardReader(shard: shard, store: store, revision: mark.revision, plantedBugs: plantedBugs)
    }

    /// A reader of a snapshot of this shard, for any thread.
    ///
    /// Holding it keeps overwritten data alive.
    package var readerOfNow: ShardReader<Store> {
        var reader = reader
        reader.moment = store.snapshot()
        return reader
    }

    /// Takes a snapshot of this shard's rows and mark.
    ///
    /// Home scheduler only.
    package func pin() -> PinnedShard<Store> { PinnedShard(reader: readerOfNow, mark: mark) }

    /// Whether this replica currently serves requests that were routed with the given shard epoch.
    package func serves(_ epoch: Epoch) -> Bool { epoch == mark.epoch && !mark.flags.contains(.frozen) }
}

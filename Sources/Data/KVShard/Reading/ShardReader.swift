package import KVBase
package import KVCollections
package import KVRequests
package import KVStorage

/// Reads one shard's rows.
///
/// Any thread: it holds nothing but the shard's number, its tablet and perhaps a moment.
package struct ShardReader<Store: RowStore>: Sendable {
    /// The shard.
    package let shard: ShardID
    /// Its tablet.
    package let store: Store
    /// The moment as of which it reads; nil for now.
    package var moment: Store.Snapshot?
    /// A command that would gather more bytes in memory ends with `needsDisk`, even on a worker.
    package var heldBytesMax = Int.max
    /// Reads are not logged, so they follow the settings of the node that serves them.
    package var allowance = Allowance()

    /// A reader of a shard's tablet.
    package init(shard: ShardID, store: Store) {
        self.shard = shard
        self.store = store
    }

    /// How far a read came.
    package enum Progress: Sendable, Equatable {
        /// The reply was handed over.
        case answered
        /// A block must be read: try again on a worker without `memoryOnly`.
        case needsDisk
        /// The key expired by the leader's clock but not yet by the log: log the time first, then try again.
        case needsTime
    }

    /// Answers a get, a head, a command that reads collections, or a view.
    ///
    /// The rows of a view are of one moment: without `moment` it may be read on the home scheduler only, where nothing is applied meanwhile.
    ///
    /// - Parameters:
    ///   - request: The request; another operation is answered with an error.
    ///   - loggedTime: The time of the last applied entry: what it calls expired is expired for everybody, for ever.
    ///   - wallTime: The leader's clock; a stale read passes `loggedTime`.
    ///   - memoryOnly: Whether to give up where a block would have to be read.
    ///   - body: Called with the reply, whose value is valid during the call only; once where the result is `answered`, else never.
    /// - Returns: Whether it was answered, and if not what is needed.
    /// - Throws: where a row is damaged or a file cannot be read.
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
        case .head: return try look(at: request.key, wantsValue: false, clocks, memoryOnly, body)
        case .collection(let collection):
            return try run(collection, request, clocks, memoryOnly: memoryOnly, isInParts: false, body).progress
        case .transaction(let requests): return try view(requests, clocks, memoryOnly: memoryOnly, body)
        default:
            body(.failed(ServiceError(.badRequest, "operation \(request.operation) is not a read")))
            return .answered
        }
    }

    /// Answers with what is known of one key, by the logged time and by the leader's clock.
    func look(
        at key: UnsafeRawBufferPointer,
        wantsValue: Bool,
        _ clocks: (logged: UInt64, wall: UInt64),
        _ memoryOnly: Bool,
        _ body: (borrowing Reply) -> Void
    ) throws(ApplyError) -> Progress {
        var progress = Progress.answered
        var damage: DecodingError?
        let presence = try withRow(key, memoryOnly) { row in
            do throws(DecodingError) {
                let stored = try StoredValue(row)
                if stored.isExpired(at: clocks.logged) {
                    body(Reply(.absent))
                } else if stored.isExpired(at: clocks.wall) {
                    progress = .needsTime
                } else if wantsValue, stored.kind.type != .string {
                    body(.failed(.wrongType))
                } else {
                    body(
                        Reply(
                            .found,
                            version: stored.version,
                            expiresAt: stored.expiresAt,
                            integer: Int64(stored.bytes.count),
                            value: wantsValue ? stored.bytes : nil,
                            type: stored.kind.type
                        )
                    )
                }
            } catch {
                damage = error
            }
        }
        if let damage { throw .damagedRow(shard, damage) }
        switch presence {
        case .found: return progress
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
        let result = TabletRows.withRowKey(of: userKey) { key -> Result<RowPresence, StorageError> in
            do throws(StorageError) {
                return .success(try store.withRow(key, at: moment, memoryOnly: memoryOnly, body))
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

/// One shard's rows at one applied index.
///
/// Made on the home scheduler, read on any thread; let go of it soon: the tablet keeps what it replaced since.
package struct PinnedShard<Store: RowStore>: Sendable {
    let reader: ShardReader<Store>
    /// How far the shard was.
    package let mark: TabletMark
    let snapshot: Store.Snapshot
    /// The time that its group had logged: what is expired by then is gone for good.
    package var loggedTime: UInt64 = 0
    /// How far that is ahead of real time, in milliseconds.
    package var millisecondsAhead: UInt64 = 0

    /// The shard.
    package var shard: ShardID { reader.shard }
}

extension ShardStateMachine {
    /// A reader of this shard, for any thread.
    package var reader: ShardReader<Store> { ShardReader(shard: shard, store: store) }

    /// A reader of this shard as it is now, for any thread; the tablet keeps what it replaced since, as long as it is held.
    package var readerOfNow: ShardReader<Store> {
        var reader = reader
        reader.moment = store.snapshot()
        return reader
    }

    /// This shard as it is now, held for reading: its rows and the mark that they are at.
    ///
    /// Home scheduler only.
    package func pin() -> PinnedShard<Store> {
        PinnedShard(reader: reader, mark: mark, snapshot: store.snapshot())
    }

    /// Whether requests that were routed by `epoch` are served here now.
    package func serves(_ epoch: Epoch) -> Bool { epoch == mark.epoch && !mark.flags.contains(.frozen) }
}

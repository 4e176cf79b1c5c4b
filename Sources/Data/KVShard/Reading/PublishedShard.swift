import KVBase
import KVCollections
package import KVRequests
package import KVStorage

/// A shard's rows, locks and time between two entries, from which a connection's thread answers reads.
///
/// Later entries do not change it, even if they move, split or empty the shard.
package final class PublishedShard: Sendable {
    private let rows: TabletView
    private let accesses: AccessTable
    private let shard: ShardID
    private let revision: UInt64
    /// The slots that a transaction across groups holds; nil if the shard is not locked.
    private let lockedSlots: Set<Slot>?
    private let clocks: (logged: UInt64, wall: UInt64)

    /// Takes the shard's present state; nil if its locks cannot be read.
    ///
    /// Call it on the home scheduler. `wallTime` is the leader's clock.
    package init?(_ machine: ShardStateMachine<Tablet>, loggedTime: UInt64, wallTime: UInt64, heedsLocks: Bool) {
        if machine.isLocked, heedsLocks {
            guard let lock = try? machine.appliedLock() else { return nil }
            lockedSlots = lock.slots
        } else {
            lockedSlots = nil
        }
        (rows, shard, revision) = (machine.store.view, machine.shard, machine.mark.revision)
        accesses = machine.store.accessTable
        clocks = (loggedTime, wallTime)
    }

    /// Registers the key of a coming read; keep this object until `prefetch` has run.
    package func announce(_ request: UnsafeRawBufferPointer, to prefetch: inout ReadPrefetch) {
        guard let key = Request.key(of: request) else { return }
        TabletRows.withRowKey(of: key) { rows.announceRead($0, to: &prefetch) }
    }

    /// Passes the reply to `body`, or returns false if only the replica can answer.
    ///
    /// That is the case for a locked slot, a key that is due to expire, a collection in pages, a block that is not in
    /// memory, and any damage.
    @inline(__always)
    package func read(
        _ request: UnsafeRawBufferPointer,
        _ item: RequestBatch.Item,
        _ body: (borrowing Reply) -> Void
    ) -> Bool {
        guard lockedSlots?.contains(item.slot) != true else { return false }
        guard item.operation == .get || item.operation == .head else {
            return item.operation == .transaction ? runReader(request, body) : readCollection(request, body)
        }
        guard let key = Request.key(of: request) else { return false }
        guard item.operation == .get else {
            return RequestFlags(rawValue: request[1]).contains(.watches)
                ? runReader(request, body) : readHead(of: key, body)
        }
        return withRow(of: key) { answer($0, of: key, wantsValue: true, omittedBytes: 0, body) }
    }

    @inline(never)
    private func readHead(of key: UnsafeRawBufferPointer, _ body: (borrowing Reply) -> Void) -> Bool {
        TabletRows.withRowKey(of: key) { rowKey in
            let isRead = try? rows.getHead(rowKey) { result, omitted in
                Self.decode(result) { answer($0, of: key, wantsValue: false, omittedBytes: omitted, body) }
            }
            return isRead == true
        }
    }

    @inline(__always)
    private func answer(
        _ row: StoredValue?,
        of key: UnsafeRawBufferPointer,
        wantsValue: Bool,
        omittedBytes: Int,
        _ body: (borrowing Reply) -> Void
    ) -> Bool {
        guard let row else {
            body(Reply(.absent))
            return true
        }
        accesses.noteRead(of: key)
        return row.answer(wantsValue: wantsValue, omittedBytes: omittedBytes, clocks, body)
    }

    @inline(never)
    private func readCollection(_ bytes: UnsafeRawBufferPointer, _ body: (borrowing Reply) -> Void) -> Bool {
        // `PackedRead` uses only the header's key, so the command's other keys are validated only for the engine.
        guard let request = try? Request(bytes, from: .logged), case .collection(let collection) = request.body else {
            return false
        }
        var isAnswered = false
        let isInRow = withRow(of: request.key) { row in
            guard let row else { return true }
            isAnswered = PackedRead(collection)?.answer(from: row, at: max(clocks.wall, clocks.logged), body) == true
            return !row.kind.isSpread
        }
        if isAnswered { accesses.noteRead(of: request.key) }
        return isAnswered || isInRow && runEngine(collection, request, body)
    }

    @inline(never)
    private func runEngine(_ fields: CollectionRequest, _ read: Request, _ body: (borrowing Reply) -> Void) -> Bool {
        guard fields.agrees(with: read.operation, read.key, read.slot, spans: false) else { return false }
        let result = try? reader.run(fields, read, clocks, memoryOnly: true, isInParts: false, body)
        return result?.progress == .answered
    }

    @inline(never)
    private func runReader(_ bytes: UnsafeRawBufferPointer, _ body: (borrowing Reply) -> Void) -> Bool {
        guard let request = try? Request(bytes) else { return false }
        return (try? reader.read(request, loggedTime: clocks.logged, wallTime: clocks.wall, memoryOnly: true, body))
            == .answered
    }

    private var reader: ShardReader<Tablet> {
        var reader = ShardReader(shard: shard, store: rows.tablet, revision: revision)
        reader.moment = rows.snapshot
        return reader
    }

    /// Returns the result of `body`, which gets nil for an absent key; false if the row cannot be read from memory.
    @inline(__always)
    private func withRow(of key: UnsafeRawBufferPointer, _ body: (StoredValue?) -> Bool) -> Bool {
        guard let row = find(key) else { return false }
        defer { withExtendedLifetime(self) { withExtendedLifetime(row) {} } }
        return Self.decode(row.result, body)
    }

    /// Kept apart, so that `read` is small enough to be inlined together with its closure.
    @inline(never)
    private func find(_ key: UnsafeRawBufferPointer) -> PinnedRow? {
        TabletRows.withRowKey(of: key) { try? rows.find($0) }
    }

    @inline(__always)
    private static func decode(_ result: GetResult, _ body: (StoredValue?) -> Bool) -> Bool {
        switch result {
        case .found(let bytes): (try? StoredValue(bytes)).map(body) ?? false
        case .absent: body(nil)
        case .needsDisk: false
        }
    }
}

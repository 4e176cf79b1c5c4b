import KVBase
package import KVCollections
package import KVRequests
import KVStorage

// Commands that read collections. They need a consistent view of several rows, so a worker thread must read from a
// snapshot (`readerOfNow`).

extension ShardReader {
    /// How many bytes a read may touch on the home scheduler.
    private static var homeWorkBytesMax: Int { 128 << 10 }
    /// The size of the second and later parts of a long reply.
    ///
    /// They are smaller than the first part, because the event loop cannot serve other clients while it encodes a part.
    private var laterPartBytes: Int { max(1, partBytes / 4) }

    /// Runs a read command in `CollectionEngine`.
    ///
    /// If `isInParts` is set, a long reply stops after its first part, and `rest` says where to resume.
    package func run(
        _ collection: CollectionRequest,
        _ request: Request,
        _ clocks: (logged: UInt64, wall: UInt64),
        memoryOnly: Bool,
        isInParts: Bool,
        _ body: (borrowing Reply) -> Void
    ) throws(ApplyError) -> (progress: Progress, rest: Listing?) {
        let context = commandContext(clocks, memoryOnly: memoryOnly, isInParts: isInParts)
        let rows = ReadRows(self, context, memoryOnly: memoryOnly)
        do {
            let outcome = try CollectionEngine.run(collection, in: request.slot, on: rows, context)
            rows.answer(outcome, body)
            return (.answered, outcome.rest)
        } catch let interruption as Interruption {
            return (interruption == .needsTime ? .needsTime : .needsDisk, nil)
        } catch {
            throw ApplyError(error, in: shard)
        }
    }

    @inline(__always)
    func commandContext(_ clocks: (logged: UInt64, wall: UInt64), memoryOnly: Bool, isInParts: Bool) -> CommandContext {
        var context = CommandContext(time: clocks.logged)
        context.wallTime = max(clocks.wall, clocks.logged)
        if memoryOnly { context.interruptionBytes = Self.homeWorkBytesMax }
        context.heldBytesMax = heldBytesMax
        context.allowance = allowance
        context.stopsAtDamage = true
        if isInParts { context.partBytes = partBytes }
        return context
    }

    /// Tries the `PackedRead` fast path.
    ///
    /// Returns false, without replying, if `CollectionEngine` must run the command.
    func answerPacked(
        _ collection: CollectionRequest,
        _ key: UnsafeRawBufferPointer,
        at time: UInt64,
        _ body: (borrowing Reply) -> Void
    ) throws(ApplyError) -> Bool {
        guard let read = PackedRead(collection) else { return false }
        var isAnswered = false
        _ = try withRow(key, true) { bytes in
            if let row = try? StoredValue(bytes) { isAnswered = read.answer(from: row, at: time, body) }
        }
        if isAnswered { store.noteRead(of: key) }
        return isAnswered
    }

    /// Reads the next part of a long reply, and returns where to resume; nil after the last part.
    ///
    /// If a read in the log has opened the reply, this reader must show the rows before that read's entry.
    package func resume(
        _ listing: Listing,
        of opening: LoggedOpening? = nil,
        loggedTime: UInt64,
        _ body: (borrowing Reply) -> Void
    ) throws -> Listing? {
        var context = CommandContext(time: loggedTime)
        context.partBytes = laterPartBytes
        context.stopsAtDamage = true
        var reader = self
        if plantedBugs.contains(.readsStringWithoutSnapshot) { reader.moment = nil }
        let rows = ReadRows(reader, context, memoryOnly: false)
        let outcome = try CollectionEngine.resume(listing, on: opening?.rows(over: rows) ?? rows, context)
        rows.answer(outcome, body)
        return outcome.rest
    }

    /// A key's row, even if it has expired.
    func keyRow(_ key: UnsafeRawBufferPointer, memoryOnly: Bool) throws -> KeyRow? {
        var found: Result<KeyRow, any Error>?
        let presence = try withRow(key, memoryOnly) { bytes in
            found = Result {
                let row = try StoredValue(bytes)
                // Leave long values to a worker, because even copying them would stall the home scheduler.
                if memoryOnly, row.bytes.count > Self.homeWorkBytesMax { throw Interruption.needsWorker }
                return KeyRow(row)
            }
        }
        guard presence != .needsDisk else { throw Interruption.needsWorker }
        return try found?.get()
    }

    func page(_ key: PageKey, memoryOnly: Bool) throws -> [UInt8]? {
        if moment == nil, let name = key.remembered(plantedBugs), let page = store.recall(name), !page.isEmpty {
            return page
        }
        var page: [UInt8]?
        var presence = RowPresence.absent
        try key.withRowKey { key in
            presence = try store.withRow(key, at: moment, memoryOnly: memoryOnly) { page = Array($0) }
        }
        guard presence != .needsDisk else { throw Interruption.needsWorker }
        return page
    }
}

extension PackedRead {
    /// Returns false, without replying, if `CollectionEngine` must run the command.
    @inline(__always)
    func answer(from row: StoredValue, at time: UInt64, _ body: (borrowing Reply) -> Void) -> Bool {
        guard !row.isExpired(at: time) else { return false }
        var isAnswered = false
        reply(from: (row.kind, row.bytes)) {
            isAnswered = true
            body(Reply(.result, version: row.version, expiresAt: row.expiresAt, value: $0, type: row.kind.type))
        }
        return isAnswered
    }
}

/// Provides the rows for one read-only command.
final class ReadRows<Store: RowStore>: CollectionRows {
    private let reader: ShardReader<Store>
    private let clocks: (logged: UInt64, wall: UInt64)
    private let memoryOnly: Bool
    /// The metadata of the first key that was read, for the reply.
    private var first: (version: UInt64, expiresAt: UInt64, type: ValueType)?

    init(_ reader: ShardReader<Store>, _ context: CommandContext, memoryOnly: Bool) {
        self.reader = reader
        clocks = (context.time, context.wallTime)
        self.memoryOnly = memoryOnly
    }

    @_specialize(where Store == Tablet)
    func row(of key: Bytes) throws -> KeyRow? {
        var row = try key.withUnsafeBytes { try reader.keyRow($0, memoryOnly: memoryOnly) }
        if row?.isExpired(at: clocks.logged) == true { row = nil }
        if row?.isExpired(at: clocks.wall) == true { throw Interruption.needsTime }
        if row != nil { key.withUnsafeBytes(reader.store.noteRead) }
        if first == nil { first = (row?.version ?? 0, row?.expiresAt ?? 0, row?.kind.type ?? .string) }
        return row
    }

    @_specialize(where Store == Tablet)
    func page(_ key: PageKey) throws -> [UInt8]? { try reader.page(key, memoryOnly: memoryOnly) }

    func answer(_ outcome: CommandOutcome, _ body: (borrowing Reply) -> Void) {
        switch outcome.result {
        case .failure(let refusal): body(.failed(refusal))
        case .success(let result):
            let (version, expiresAt, type) = first ?? (0, 0, .string)
            result.withUnsafeBytes {
                body(
                    Reply(
                        outcome.isOpened ? .opened : .result,
                        version: version,
                        expiresAt: expiresAt,
                        value: $0,
                        type: type
                    )
                )
            }
        }
    }
}

package import KVBase
import KVCollections
package import KVEtcd
package import KVRequests
package import KVStorage

/// A tablet's rows, for the commands of an etcd keyspace.
final class StoredEtcdRows<Store: RowStore>: EtcdRowSource {
    /// The cost of a lookup, in addition to the row's bytes.
    private static var lookupBytes: Int { 512 }

    private let reader: ShardReader<Store>
    /// How many more bytes the home scheduler may read; nil on a worker.
    private var homeBytesLeft: Int?
    private let fillsCache: Bool

    /// Creates a row source that reads through `reader`.
    ///
    /// If `homeBytesMax` is set, a command is interrupted when it exceeds that limit, or needs the disk or a cursor.
    init(_ reader: ShardReader<Store>, homeBytesMax: Int?, fillsCache: Bool = true) {
        (self.reader, homeBytesLeft, self.fillsCache) = (reader, homeBytesMax, fillsCache)
    }

    var firstRevision: Int64 { reader.firstEtcdRevision }

    func row(_ key: [UInt8]) throws -> [UInt8]? {
        let found = try reader.store.copyOfRow(key, at: reader.moment, memoryOnly: homeBytesLeft != nil)
        guard let row = found, homeBytesLeft ?? 0 >= 0 else { throw Interruption.needsWorker }
        homeBytesLeft? -= Self.lookupBytes + (row?.count ?? 0)
        return row
    }

    func cursor(from start: [UInt8], below end: [UInt8]) throws -> any EtcdCursor {
        guard homeBytesLeft == nil else { throw Interruption.needsWorker }
        let cursor =
            fillsCache
            ? Cursor(try reader.store.makeCursor(at: reader.moment, below: end), end: nil)
            : Cursor(try reader.store.makeCursor(at: reader.moment), end: end)
        try cursor.seek(to: start)
        return cursor
    }

    private final class Cursor: EtcdCursor {
        private var rows: Store.Cursor
        /// Nil if `rows` ends by itself.
        private let end: [UInt8]?

        init(_ rows: Store.Cursor, end: [UInt8]?) { (self.rows, self.end) = (rows, end) }

        var isValid: Bool {
            guard let end else { return rows.isValid }
            return rows.isValid && rows.key.lexicographicallyPrecedes(end)
        }

        func withRow(_ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) throws -> Void) throws {
            try body(rows.key, rows.value)
        }

        func next() throws { try rows.next() }

        func seek(to key: [UInt8]) throws { try rows.seek(to: key) }
    }
}

extension ShardReader {
    /// How many bytes one read may load from memory on the home scheduler; a larger read moves to a worker.
    private static var etcdHomeBytesMax: Int { 2 << 20 }

    /// The keyspace of `slot`, for a thread that may read the disk.
    package func etcdView(in slot: Slot) throws -> EtcdView {
        try EtcdView(StoredEtcdRows(self, homeBytesMax: nil), slot: slot, plantedBugs: plantedBugs)
    }

    /// The rows for a thread that may read the disk; their cursors do not displace other blocks from the cache.
    package var etcdRowsForOnePass: any EtcdRowSource { StoredEtcdRows(self, homeBytesMax: nil, fillsCache: false) }

    /// Finds the slot of the shard's keyspace, which may need the disk; nil if the keyspace has no rows.
    package func etcdSlot() throws(StorageError) -> Slot? {
        var cursor = try store.makeCursor(at: moment, below: [EtcdRowFormat.end])
        try cursor.seek(to: [EtcdRowFormat.prefix])
        return cursor.isValid ? TabletRows.slots.slot(of: cursor.key).map { Slot(rawValue: UInt16($0)) } : nil
    }

    @inline(never)
    func readEtcd(
        _ command: UnsafeRawBufferPointer,
        in slot: Slot,
        memoryOnly: Bool,
        _ body: (borrowing Reply) -> Void
    ) throws(ApplyError) -> Progress {
        do {
            let rows = StoredEtcdRows(self, homeBytesMax: memoryOnly ? Self.etcdHomeBytesMax : nil)
            let view = try EtcdView(rows, slot: slot, plantedBugs: plantedBugs)
            try view.answer(EtcdCommand(decoding: command)).encoded().withUnsafeBytes { body(Reply(.found, value: $0)) }
            return .answered
        } catch is Interruption {
            return .needsDisk
        } catch {
            throw ApplyError(error, in: shard)
        }
    }
}

extension Request {
    /// Whether an encoded `etcdRead` may take long.
    ///
    /// Reads of events and of single keys must not queue behind such a read.
    package static func walksEtcdRange(_ bytes: UnsafeRawBufferPointer) -> Bool {
        guard case .etcd(_, let command) = try? Request(bytes, from: .logged).body else { return false }
        return switch try? EtcdCommand(decoding: command) {
        case .state, .events, .timeToLive(_, withKeys: false): false
        case .step(.range(let range)): !range.keys.isSingle
        default: true
        }
    }
}

package import KVBase
package import KVStorage

/// The tablet interface that the state machine uses.
///
/// Generic code is specialized for `Tablet`. Tests substitute a dictionary that can simulate cache misses.
package protocol RowStore: AnyObject, Sendable {
    /// A cursor that reads a point-in-time view of the rows in key order.
    associatedtype Cursor: RowCursor
    /// A consistent view of the rows, which stays readable until it is released.
    associatedtype Snapshot: Sendable

    /// The applied state that matches the stored rows.
    ///
    /// Only `write` changes it. Home scheduler only.
    var mark: TabletMark { get }

    /// Synchronously passes a row's value to `body`, if the row exists.
    ///
    /// The value is valid only during the call. The key must include its row prefix. If no snapshot is given, the
    /// latest state is read. If `memoryOnly` is true, the method returns `needsDisk` instead of reading a block from
    /// disk. Thread-safe.
    ///
    /// - Throws: if stored bytes are damaged or a file cannot be read.
    func withRow(
        _ key: UnsafeRawBufferPointer,
        at moment: Snapshot?,
        memoryOnly: Bool,
        _ body: (UnsafeRawBufferPointer) -> Void
    ) throws(StorageError) -> RowPresence

    /// Like `withRow`, but may leave out the bytes of a long string, and then passes their number to `body`.
    func withHead(
        _ key: UnsafeRawBufferPointer,
        at moment: Snapshot?,
        memoryOnly: Bool,
        _ body: (UnsafeRawBufferPointer, _ omittedBytes: Int) -> Void
    ) throws(StorageError) -> RowPresence

    /// Writes a batch and its mark atomically.
    ///
    /// - Throws: `memtablesFull` if the write can be retried; any other error is final.
    func write(_ batch: borrowing WriteBatch, mark: TabletMark) throws(StorageError)

    /// Makes room for a batch; returns false if `write` would throw `memtablesFull`.
    func makeRoom(for batch: borrowing WriteBatch) -> Bool

    /// The most `WriteBatch.workBytes` that the home scheduler may write for one entry; a worker builds the rest.
    var homeWorkBytesMax: Int { get }

    /// Does the work of writing a batch without changing the store; nil if the store cannot do that.
    ///
    /// Call it on a worker. The next write must be that of the result.
    func makeBuilt(_ batch: borrowing WriteBatch, mark: TabletMark) -> BuiltBatch?

    /// Writes a built batch and its mark atomically, in constant time.
    ///
    /// - Throws: `memtablesFull` if the write can be retried; any other error is final.
    func write(_ built: BuiltBatch) throws(StorageError)

    /// Returns false if writing a built batch would throw `memtablesFull`.
    func makeRoomForBuiltBatch() -> Bool

    /// Hints that `batch` is written next, so that `prefetch` can load the affected memory into the CPU cache.
    func announce(_ batch: borrowing WriteBatch, to prefetch: inout WritePrefetch)

    /// Hints that these keys, each prefixed with `prefix`, are read next.
    ///
    /// Home scheduler only.
    func announceReads(_ prefix: UInt8, _ keys: [UnsafeRawBufferPointer])

    /// Hints that the row with this key is read soon, together with rows of other stores.
    func announceRead(_ key: UnsafeRawBufferPointer, to prefetch: inout ReadPrefetch)

    /// Like `announceRead`, but thread-safe.
    func announceReadOnWorker(_ key: UnsafeRawBufferPointer, to prefetch: inout ReadPrefetch)

    /// Caches a value, or removes it from the cache if `value` is nil.
    ///
    /// Home scheduler only.
    func remember(_ value: [UInt8]?, as key: RememberedKey)

    /// The value cached by `remember`; nil if it was evicted.
    ///
    /// Thread-safe.
    func recall(_ key: RememberedKey) -> [UInt8]?

    /// Removes all values that `remember` has cached.
    func forgetRemembered()

    /// Records that a client has read a user key, for the eviction policies that keep such keys.
    ///
    /// Thread-safe.
    func noteRead(of key: UnsafeRawBufferPointer)

    /// Returns a consistent read view of the current rows.
    ///
    /// Thread-safe.
    func snapshot() -> Snapshot

    /// A cursor over the rows at `snapshot`, or over the latest rows if it is nil.
    ///
    /// Thread-safe, but the cursor is for one thread at a time.
    ///
    /// - Throws: if the store is closed or a file cannot be read.
    func makeCursor(at snapshot: Snapshot?) throws(StorageError) -> Cursor

    /// Like `makeCursor`, but the cursor may leave out the bytes of long strings and of their pages.
    func makeCursorOverHeads(at snapshot: Snapshot?) throws(StorageError) -> Cursor

    /// A cursor that ends before `end`, for rows that are read often.
    ///
    /// The bound keeps the cursor from scanning the deleted rows that follow the range.
    func makeCursor(at snapshot: Snapshot?, below end: [UInt8]) throws(StorageError) -> Cursor
}

extension RowStore {
    /// Copies up to `bytesMax` bytes of a row, or only the bytes that can belong to the header of a user's row.
    ///
    /// Returns `.some(nil)` if the row is absent, and nil if `memoryOnly` is set and the lookup needs the disk.
    func copyOfRow(
        _ key: [UInt8],
        at moment: Snapshot? = nil,
        memoryOnly: Bool,
        bytesMax: Int = .max,
        isHeaderEnough: Bool = false
    ) throws(StorageError) -> [UInt8]?? {
        var row: [UInt8]?
        let presence = try key.withUnsafeBufferPointer { (key) throws(StorageError) in
            let key = UnsafeRawBufferPointer(key)
            guard isHeaderEnough else {
                return try withRow(key, at: moment, memoryOnly: memoryOnly) {
                    row = Array(UnsafeRawBufferPointer(rebasing: $0.prefix(bytesMax)))
                }
            }
            return try withHead(key, at: moment, memoryOnly: memoryOnly) { head, _ in
                row = Array(head.prefix(TabletRows.headerBytesMax))
            }
        }
        return presence == .needsDisk ? nil : .some(row)
    }

    /// By default, a store leaves nothing out.
    package func withHead(
        _ key: UnsafeRawBufferPointer,
        at moment: Snapshot?,
        memoryOnly: Bool,
        _ body: (UnsafeRawBufferPointer, _ omittedBytes: Int) -> Void
    ) throws(StorageError) -> RowPresence {
        try withRow(key, at: moment, memoryOnly: memoryOnly) { body($0, 0) }
    }

    package func makeCursorOverHeads(at snapshot: Snapshot?) throws(StorageError) -> Cursor {
        try makeCursor(at: snapshot)
    }

    /// Throws by default; only etcd keyspaces need this cursor, and a store has none by default.
    package func makeCursor(at snapshot: Snapshot?, below end: [UInt8]) throws(StorageError) -> Cursor { throw .closed }

    /// By default, a store writes every batch on the home scheduler.
    package var homeWorkBytesMax: Int { .max }

    package func makeBuilt(_ batch: borrowing WriteBatch, mark: TabletMark) -> BuiltBatch? { nil }

    package func write(_ built: BuiltBatch) throws(StorageError) { preconditionFailure("this store builds no batch") }

    package func makeRoomForBuiltBatch() -> Bool { true }

    /// By default, a store neither prefetches nor caches.
    package func announce(_ batch: borrowing WriteBatch, to prefetch: inout WritePrefetch) {}

    package func announceReads(_ prefix: UInt8, _ keys: [UnsafeRawBufferPointer]) {}

    package func announceRead(_ key: UnsafeRawBufferPointer, to prefetch: inout ReadPrefetch) {}

    package func announceReadOnWorker(_ key: UnsafeRawBufferPointer, to prefetch: inout ReadPrefetch) {}

    package func remember(_ value: [UInt8]?, as key: RememberedKey) {}

    package func recall(_ key: RememberedKey) -> [UInt8]? { nil }

    package func forgetRemembered() {}

    package func noteRead(of key: UnsafeRawBufferPointer) {}
}

package enum RowPresence: Sendable, Equatable {
    case found
    case absent
    /// The lookup cannot be answered without reading a block from disk.
    case needsDisk
}

/// A cursor that iterates over rows in ascending or descending key order.
///
/// Only one thread may use it at a time. It may read from disk.
package protocol RowCursor {
    /// Whether the cursor is at a row.
    var isValid: Bool { get }
    /// The row's key, prefix included; valid until the cursor moves.
    var key: UnsafeRawBufferPointer { get }
    /// The row's value; valid until the cursor moves.
    var value: UnsafeRawBufferPointer { get }
    /// The length of the whole value, which exceeds that of `value` if the cursor leaves bytes out.
    var valueLength: Int { get }
    /// Goes to the first row at or after `key`.
    mutating func seek(to key: [UInt8]) throws(StorageError)
    /// Goes to the last row before `key`.
    mutating func seek(before key: [UInt8]) throws(StorageError)
    mutating func next() throws(StorageError)
    mutating func previous() throws(StorageError)
}

extension RowCursor {
    package var valueLength: Int { value.count }
}

/// Why a committed entry could not be applied.
///
/// The tablet stops; no entry is skipped.
package enum ApplyError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The payload is corrupt, or a newer version wrote it.
    case unreadableEntry(index: LogIndex, DecodingError)
    /// A command is corrupt, or a newer version wrote it.
    case unreadableCommand(index: LogIndex, ordinal: UInt32, DecodingError)
    case damagedRow(ShardID, DecodingError)
    case storage(ShardID, StorageError)
    /// This entry adopts a shard from another group, and the shard's data is still in that group's tablet.
    case arrival(ShardID, from: GroupID)
    /// The cluster's feature level is higher than this release supports.
    case newerFeatureLevel(UInt32, supported: UInt32)

    package var description: String {
        switch self {
        case .unreadableEntry(let index, let error):
            "entry \(index) cannot be read (\(error)): is a peer newer than this program?"
        case .unreadableCommand(let index, let ordinal, let error):
            "command \(ordinal) of entry \(index) cannot be read (\(error)): is a peer newer than this program?"
        case .damagedRow(let shard, let error): "a row of shard \(shard) is damaged (\(error)); rebuild it from a peer"
        case .storage(let shard, let error): "shard \(shard): \(error)"
        case .arrival(let shard, let group):
            "shard \(shard) came from group \(group) with this entry: resume from a tablet that was created after this entry"
        case .newerFeatureLevel(let level, let supported):
            "the cluster uses feature level \(level), this version supports \(supported): run a newer version"
        }
    }
}

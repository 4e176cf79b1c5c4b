import KVBase
import KVRequests
import KVStorage

/// Iterates in one direction over a shard's rows between two row keys.
struct ShardWalk<Store: RowStore> {
    /// Whether the cursor is at a row within the bounds.
    private(set) var isInside = false
    private let shard: ShardID
    private var cursor: Store.Cursor
    private let lower: [UInt8]
    private let upper: [UInt8]
    private let isReversed: Bool

    /// Creates an iterator over the rows between the bounds, which by default include all user keys.
    ///
    /// Without `readsStrings`, a row may lack the bytes of a long string, or of a string's page.
    init(
        _ reader: ShardReader<Store>,
        lower: [UInt8] = [TabletRows.userPrefix],
        upper: [UInt8] = [TabletRows.userEnd],
        isReversed: Bool = false,
        readsStrings: Bool
    ) throws(ApplyError) {
        shard = reader.shard
        self.lower = lower
        self.upper = upper
        self.isReversed = isReversed
        do {
            let (store, moment) = (reader.store, reader.moment)
            cursor = readsStrings ? try store.makeCursor(at: moment) : try store.makeCursorOverHeads(at: moment)
            if isReversed { try cursor.seek(before: upper) } else { try cursor.seek(to: lower) }
        } catch {
            throw .storage(reader.shard, error)
        }
        settle()
    }

    /// The current row's user key; valid until the cursor moves.
    var userKey: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: cursor.key[1...]) }

    /// The current row's key and value as they are stored; valid until the cursor moves.
    var rowKey: UnsafeRawBufferPointer { cursor.key }
    var rowBytes: UnsafeRawBufferPointer { cursor.value }
    /// The length of the row's value, including any bytes that `rowBytes` lacks.
    var rowLength: Int { cursor.valueLength }

    /// Decodes the current row; the result is valid until the cursor moves.
    func row() throws(ApplyError) -> StoredValue {
        do {
            return try StoredValue(cursor.value)
        } catch {
            throw .damagedRow(shard, error)
        }
    }

    mutating func step() throws(ApplyError) {
        do {
            if isReversed { try cursor.previous() } else { try cursor.next() }
        } catch {
            throw .storage(shard, error)
        }
        settle()
    }

    private mutating func settle() {
        guard cursor.isValid else {
            isInside = false
            return
        }
        isInside =
            isReversed ? !cursor.key.lexicographicallyPrecedes(lower) : cursor.key.lexicographicallyPrecedes(upper)
    }
}

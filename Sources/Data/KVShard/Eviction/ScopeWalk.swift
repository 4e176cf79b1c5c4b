import KVBase
import KVRequests
import KVStorage

/// The work that a worker may still do before it returns its results; reading one short row costs one unit.
struct WorkBudget {
    /// Opening a cursor or looking up a row costs about as much as reading this many rows in order.
    private static let rowsPerSeek = 32
    private static let bytesPerRow = 512

    private var rows: Int

    init(rows: Int) { self.rows = rows }

    var isSpent: Bool { rows <= 0 }

    mutating func spendOnSeek() { rows -= Self.rowsPerSeek }

    mutating func spendOnRow(bytes: Int) { rows -= 1 + bytes / Self.bytesPerRow }
}

/// Visits the keys of some databases in one shard, in key order and a piece at a time.
struct ScopeWalk {
    private let databases: DatabaseSet
    /// The row key at which the next piece starts.
    private var position = [TabletRows.userPrefix]

    init(_ databases: DatabaseSet) { self.databases = databases }

    /// Visits keys until `body` returns false or the budget is spent; returns true after the last key.
    mutating func advance(
        in shard: PinnedShard<Tablet>,
        _ budget: inout WorkBudget,
        _ body: (_ key: UnsafeRawBufferPointer, StoredValue, _ rowBytes: Int) -> Bool
    ) throws(ApplyError) -> Bool {
        var goesOn = true
        while let start = nextStart {
            budget.spendOnSeek()
            var walk = try ShardWalk(shard.reader, lower: start, readsStrings: false)
            while walk.isInside, databases.contains(Database(of: walk.userKey)) {
                goesOn = body(walk.userKey, try walk.row(), walk.rowLength)
                budget.spendOnRow(bytes: walk.rowKey.count + walk.rowBytes.count)
                guard goesOn, !budget.isSpent else {
                    position = Array(walk.rowKey) + [0]
                    return false
                }
                try walk.step()
            }
            guard walk.isInside else { break }
            position = Array(walk.rowKey) + [0]
        }
        return true
    }

    /// The first row key at or after `position` that can belong to one of the databases.
    private var nextStart: [UInt8]? {
        let starts = Database.selectable.filter(databases.contains).flatMap(TabletRows.userRanges)
            .filter { position.lexicographicallyPrecedes($0.end) }
            .map { position.lexicographicallyPrecedes($0.start) ? $0.start : position }
        return starts.min { $0.lexicographicallyPrecedes($1) }
    }
}

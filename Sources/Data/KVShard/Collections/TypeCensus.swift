import KVBase
import KVCollections
package import KVRequests
import KVStorage

/// The number of keys and bytes stored for each type.
///
/// Sizes are measured on the uncompressed rows.
package struct KeyCounts: Sendable, Equatable {
    package var keys: [ValueType: UInt64] = [:]
    package var bytes: [ValueType: UInt64] = [:]
    /// The size of the rows that belong to deleted collections or long strings, and await garbage collection.
    package var orphanedBytes: UInt64 = 0

    package init() {}

    fileprivate mutating func add(_ other: KeyCounts) {
        keys.merge(other.keys, uniquingKeysWith: +)
        bytes.merge(other.bytes, uniquingKeysWith: +)
        orphanedBytes += other.orphanedBytes
    }
}

/// Counts the keys and bytes of a group by type, a bounded piece at a time.
///
/// Writes continue during a pass, so the result is an estimate. A pass skips shards that have not changed, and a group
/// that never stored a collection is not read at all. Beyond the first few megabytes, the census reads only as fast as
/// the group is written to.
package struct TypeCensus: Sendable {
    /// How many more rows and bytes one call of `afterStep` may read.
    package struct Budget {
        var rows: Int
        var bytes: Int

        package init(rows: Int = 10_000, bytes: Int = 4 << 20) { (self.rows, self.bytes) = (rows, bytes) }

        var isSpent: Bool { rows <= 0 || bytes <= 0 }
    }

    /// The number of steps for which the census pauses after it has counted all shards.
    static let restingSteps = 10

    /// The bytes that the census may read are saved up to this limit.
    private static let creditMax = 8 << 20
    private static let creditPerStep = 128 << 10
    private static let creditPerWrite = 4 << 10

    /// The result of the last complete pass.
    package private(set) var counts: KeyCounts?
    /// The number of complete passes, including those that had no collections to count.
    package private(set) var passCount = 0
    private var finished: [ShardID: ShardCount] = [:]
    /// The shard in which the last step stopped.
    private var current: ShardCount?
    private var stepsToRest = 0
    private var credit = creditMax
    /// The sum of the shards' revisions in the last step.
    private var revisions: UInt64 = 0

    package init() {}

    /// Counts the next batch of rows, and returns the updated census.
    ///
    /// Call it on a worker thread.
    ///
    /// - Precondition: the shards are in ascending order.
    package func afterStep<Store: RowStore>(
        over shards: [PinnedShard<Store>],
        budget: Budget = Budget()
    ) throws(ApplyError) -> Self {
        var census = self
        try census.advance(shards, budget)
        return census
    }

    private mutating func advance<Store: RowStore>(_ shards: [PinnedShard<Store>], _ budget: Budget) throws(ApplyError)
    {
        guard shards.contains(where: { $0.mark.flags.contains(.holdsCollections) }) else {
            (counts, finished, current, stepsToRest) = (nil, [:], nil, 0)
            passCount += 1
            return
        }
        earnCredit(shards.reduce(0) { $0 &+ $1.mark.revision })
        guard stepsToRest == 0 else {
            stepsToRest -= 1
            return
        }
        let granted = min(budget.bytes, credit)
        var budget = Budget(rows: budget.rows, bytes: granted)
        defer { credit -= granted - budget.bytes }
        let paused = exchange(&current, with: nil)
        for shard in shards where shard.shard >= paused?.shard ?? ShardID(0) {
            var count = ShardCount(shard: shard.shard, at: shard.mark)
            if let paused, paused.shard == shard.shard, paused.slots == count.slots { count = paused }
            if finished[shard.shard]?.index == count.index { continue }
            guard try count.advance(shard, &budget) else {
                current = count
                return
            }
            finished[shard.shard] = count
        }
        // Discard a count that predates a split, because it includes the keys of the other half.
        for shard in shards where finished[shard.shard]?.slots != shard.mark.slots { finished[shard.shard] = nil }
        let own = Set(shards.map(\.shard))
        finished = finished.filter { own.contains($0.key) }
        // Publish the totals only if every shard was counted; a shard that arrived during the pass may have been
        // missed.
        guard finished.count == own.count else { return }
        counts = finished.values.reduce(into: KeyCounts()) { $0.add($1.counts) }
        stepsToRest = Self.restingSteps
        passCount += 1
    }

    private mutating func earnCredit(_ revisionsNow: UInt64) {
        let writes = revisionsNow - min(revisionsNow, exchange(&revisions, with: revisionsNow))
        let earned = Self.creditPerStep + Int(min(writes, UInt64(Self.creditMax))) * Self.creditPerWrite
        credit = min(Self.creditMax, credit + earned)
    }
}

/// The counts for one shard, and how far its scan has progressed.
private struct ShardCount: Sendable {
    /// Opening a cursor, or looking up a collection's key, costs about as much as reading this many rows.
    private static let rowsPerLookup = 32
    /// The key of a collection is usually in a block that no other lookup needs.
    private static let bytesPerLookup = 4 << 10

    let shard: ShardID
    /// The shard's applied index when the count began.
    let index: LogIndex
    let slots: Range<Int>?
    private(set) var counts = KeyCounts()
    private var position = [TabletRows.userPrefix]

    init(shard: ShardID, at mark: TabletMark) { (self.shard, index, slots) = (shard, mark.appliedIndex, mark.slots) }

    /// Counts more of the shard's rows within the budget, and returns true once all rows have been counted.
    mutating func advance<Store: RowStore>(
        _ pinned: PinnedShard<Store>,
        _ budget: inout TypeCensus.Budget
    ) throws(ApplyError) -> Bool {
        guard !budget.isSpent else { return false }
        var walk = try ShardWalk(pinned.reader, lower: position, upper: [CollectionFormat.end], readsStrings: false)
        var owner: (id: UInt64, type: ValueType?) = (0, nil)
        defer { budget.rows -= Self.rowsPerLookup }
        while walk.isInside {
            guard !budget.isSpent else {
                position = Array(walk.rowKey)
                return false
            }
            let (size, bytesRead) = (walk.rowKey.count + walk.rowLength, walk.rowKey.count + walk.rowBytes.count)
            if let page = PageKey(rowKey: walk.rowKey) {
                if page.id != owner.id {
                    owner = (page.id, try type(ofOwner: page, pinned.reader))
                    budget.rows -= Self.rowsPerLookup
                    budget.bytes -= Self.bytesPerLookup
                }
                // Skip the pages of a long string. They were counted with its key, unless it is an orphan.
                if page.part == .bytes {
                    if owner.type == nil {
                        let pageCount = try StringMaps(of: page, pinned.reader).pageCount
                        counts.orphanedBytes += UInt64(pageCount * StringPageSize.standard.bytes)
                    }
                    walk = try ShardWalk(
                        pinned.reader,
                        lower: page.pageBounds.upper,
                        upper: [CollectionFormat.end],
                        readsStrings: false
                    )
                    (budget.rows, budget.bytes) = (budget.rows - Self.rowsPerLookup, budget.bytes - bytesRead)
                    continue
                }
            } else {
                let row = try walk.row()
                let isUpload = row.kind.isSpread && row.expiresAt != 0 && Database(of: walk.userKey) == .system
                if !isUpload { counts.keys[row.kind.type, default: 0] += 1 }
                if row.kind.isPagedString { counts.bytes[.string, default: 0] += UInt64(row.stringPageBytes) }
                owner = (0, row.kind.type)
            }
            if let type = owner.type {
                counts.bytes[type, default: 0] += UInt64(size)
            } else {
                counts.orphanedBytes += UInt64(size)
            }
            budget.rows -= 1
            budget.bytes -= bytesRead
            try walk.step()
        }
        return true
    }

    /// The type of the collection that owns `page`; nil if that collection was deleted.
    private func type<Store: RowStore>(
        ofOwner page: PageKey,
        _ reader: ShardReader<Store>
    ) throws(ApplyError) -> ValueType? {
        do {
            let key = try reader.page(PageKey(slot: page.slot, id: page.id, part: .head), memoryOnly: false)
            let row = try key?.withUnsafeBytes { try reader.keyRow($0, memoryOnly: false) }
            return row?.collectionID == page.id ? row?.kind.type : nil
        } catch {
            throw ApplyError(error, in: shard)
        }
    }
}

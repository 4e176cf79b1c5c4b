import KVBase
import KVCollections
package import KVRequests
import KVStorage

/// The position at which to resume measuring a shard; it is valid on every replica.
package struct SpaceCursor: Sendable, Equatable {
    /// The first stored key that has not been counted.
    package var key: [UInt8] = []
    /// If that key is a partly measured collection, the row key of its next page; otherwise empty.
    package var page: [UInt8] = []
    /// The size of the pages before `page`.
    package var pageBytes: UInt64 = 0

    package init(key: [UInt8] = [], page: [UInt8] = [], pageBytes: UInt64 = 0) {
        (self.key, self.page, self.pageBytes) = (key, page, pageBytes)
    }
}

/// The result of one step through a shard.
package struct SpacePiece: Sendable, Equatable {
    package var tally = SpaceTally()
    /// The position at which the next step starts; nil at the end of the shard.
    package var next: SpaceCursor?
    /// The slots that the step covered; nil if the shard was never split.
    package var slots: Range<Int>?

    package init() {}
}

/// Measures a shard's keys in steps of bounded work, each of which may use another snapshot or replica.
package struct SpaceWalk<Store: RowStore> {
    package static var prefixesMax: Int { 2_048 }

    private let query: SpaceQuery
    private let cursor: SpaceCursor
    private let shard: PinnedShard<Store>
    private var budget: WorkBudget
    private var tally = SpaceTally()
    /// The prefix and total size of the current run of keys; keys come in order, so this saves most dictionary lookups.
    private var run: (prefix: [UInt8], size: SpaceTally.Size) = ([], SpaceTally.Size())

    /// Reads the equivalent of about `rows` short rows, and skips expired keys; call it on a worker.
    ///
    /// - Throws: if a row is damaged or a file cannot be read.
    package static func step(
        _ query: SpaceQuery,
        from cursor: SpaceCursor,
        in shard: PinnedShard<Store>,
        rows: Int = 50_000
    ) throws(ApplyError) -> SpacePiece {
        var walk = SpaceWalk(query, cursor, shard, WorkBudget(rows: rows))
        var piece = SpacePiece()
        for range in query.ranges where piece.next == nil && range.ends(after: cursor.key) {
            piece.next = try walk.measure(range)
        }
        walk.endRun()
        (piece.tally, piece.slots) = (walk.tally, shard.mark.slots)
        for (index, key) in piece.tally.keys.enumerated() {
            piece.tally.keys[index].elements = try walk.countElements(of: key)
        }
        return piece
    }

    private init(_ query: SpaceQuery, _ cursor: SpaceCursor, _ shard: PinnedShard<Store>, _ budget: WorkBudget) {
        (self.query, self.cursor, self.shard, self.budget) = (query, cursor, shard, budget)
    }

    /// Counts the keys of a range, and returns the place to continue at if the budget runs out first.
    private mutating func measure(_ range: KeyRange) throws(ApplyError) -> SpaceCursor? {
        var keys = try ShardWalk(
            shard.reader,
            lower: [TabletRows.userPrefix] + (range.contains(cursor.key) ? cursor.key : range.start),
            upper: range.end.map { [TabletRows.userPrefix] + $0 } ?? [TabletRows.userEnd],
            readsStrings: false
        )
        while keys.isInside {
            let (key, row) = (keys.userKey, try keys.row())
            if budget.isSpent { return SpaceCursor(key: Array(key)) }
            let rowBytes = key.count + keys.rowLength
            budget.spendOnRow(bytes: key.count + keys.rowBytes.count)
            if !row.isExpired(at: shard.loggedTime) {
                var pageBytes = UInt64(row.stringPageBytes)
                if row.isSpreadCollection, let page = try measurePages(of: key, row, into: &pageBytes) {
                    return SpaceCursor(key: Array(key), page: page, pageBytes: pageBytes)
                }
                count(key, row, bytes: UInt64(rowBytes) &+ pageBytes)
            }
            try keys.step()
        }
        return nil
    }

    /// Adds up a collection's pages, and returns the row key of the next one if the budget runs out first.
    private mutating func measurePages(
        of key: UnsafeRawBufferPointer,
        _ row: StoredValue,
        into bytes: inout UInt64
    ) throws(ApplyError) -> [UInt8]? {
        guard let id = try? CollectionFormat.id(ofSpread: row.bytes) else {
            throw .damagedRow(shard.shard, .invalid(offset: 0, what: "the header of a collection"))
        }
        var (lower, upper) = PageKey(slot: Slot(key: key), id: id, part: .head).pageBounds
        // If the collection was replaced since the last step, its id differs, and the count starts again.
        if cursor.page.starts(with: lower), key.elementsEqual(cursor.key) {
            (lower, bytes) = (cursor.page, cursor.pageBytes)
        }
        budget.spendOnSeek()
        var pages = try ShardWalk(shard.reader, lower: lower, upper: upper, readsStrings: false)
        while pages.isInside {
            let size = pages.rowKey.count + pages.rowBytes.count
            bytes &+= UInt64(size)
            budget.spendOnRow(bytes: size)
            try pages.step()
            if pages.isInside, budget.isSpent { return Array(pages.rowKey) }
        }
        return nil
    }

    private mutating func count(_ key: UnsafeRawBufferPointer, _ row: StoredValue, bytes: UInt64) {
        tally.rank(bytes: bytes, keysMax: query.topCount) {
            let length = UInt64(row.stringHeader?.length ?? 0)
            return SpaceTally.Key(key: Array(key), type: row.kind.type, bytes: bytes, elements: length)
        }
        let prefix = query.group(of: key)
        if !prefix.elementsEqual(run.prefix) {
            endRun()
            run.prefix = Array(prefix)
        }
        run.size.add(SpaceTally.Size(keyCount: 1, bytes: bytes))
    }

    private mutating func endRun() {
        guard run.size.keyCount > 0 else { return }
        tally.total.add(run.size)
        tally.add(run.size, to: run.prefix, prefixesMax: Self.prefixesMax)
        run.size = SpaceTally.Size()
    }

    /// Counts a collection's elements with its type's own length command.
    ///
    /// The stored counts cannot be used, because they include expired fields and a stream's consumers.
    private func countElements(of key: SpaceTally.Key) throws(ApplyError) -> UInt64 {
        guard let command = key.type.commands.count else { return key.elements }
        var (batch, count) = (RequestBatch(), Int64(0))
        batch.collection(command, [key.key], tag: 0)
        try batch.bytes.withUnsafeBufferPointer { (bytes) throws(ApplyError) in
            guard let request = try? Request(UnsafeRawBufferPointer(bytes), from: .logged) else { return }
            let time = shard.loggedTime
            _ = try shard.reader.read(request, loggedTime: time, wallTime: time, memoryOnly: false) {
                var result = ByteReader($0.value ?? .empty)
                if case .integer(let number) = try? result.readToken() { count = number }
            }
        }
        return UInt64(clamping: count)
    }
}

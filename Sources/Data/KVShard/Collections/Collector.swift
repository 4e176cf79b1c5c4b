package import KVBase
package import KVCollections
import KVRequests
package import KVStorage

/// Incrementally finds the rows of deleted collections and long strings, so that the leader can log their removal.
///
/// Deleting, overwriting or expiring a collection changes only its key's row. Each spread collection has a *head* row
/// that names its key. The collection is an orphan if that key's row does not carry its id. Ids are never reused, so an
/// orphan stays an orphan.
///
/// A *pass* walks over a shard's heads. It looks up only the keys that were written before it began, and since the pass
/// before it began.
package struct Collector: Sendable {
    package struct Orphan: Sendable {
        package let head: PageKey
        /// The pages to delete one by one, or nil if there are so many that a range deletion is cheaper.
        package let pages: [PageKey]?
    }

    /// The work that one step may still do, in all shards of its group together.
    package struct Budget: Sendable {
        fileprivate var heads = Collector.headsMax
        /// The number of pages to delete one by one.
        fileprivate var pages = min(16_384, Collector.halfEntryPages)

        package init() {}

        package var isSpent: Bool { heads <= 0 || pages <= 0 }
    }

    private static let headsMax = 4_096
    /// Opening a shard costs about as much as checking this many heads.
    private static let headsPerShard = 16
    /// The walk jumps to the next suspect's slot after this many heads in other slots.
    private static let idleHeadsMax = 32
    /// A value with more pages than this is removed with a range deletion.
    private static var singlePagesMax: Int { min(1_024, halfEntryPages) }
    /// The deletions that fill half a log entry; an order that overfills its entry would fail in every step.
    private static var halfEntryPages: Int { Limit.entryPageBytes.value / CollectionFormat.rowOverheadBytes / 2 }
    /// The maximum numbers of range deletions in one step and shard, for collections and for strings.
    ///
    /// Range deletions are costly: each one slows down scans, and 128 of them force a memtable flush. The range of a
    /// string frees over 8 MiB, and writing those bytes has already cost more.
    private static let collectionRangesMax = 4
    private static let stringRangesMax = 16

    private var position = [CollectionFormat.headPrefix]
    /// The keys that the current pass checks, and those for the next pass.
    private var checking = Suspects.empty
    private var waiting = Suspects.all
    /// The applied index up to which the suspects include all changes.
    private var notedIndex: LogIndex?
    /// Whether the last step stopped at a limit, and more orphans are likely to be waiting.
    package private(set) var hasBacklog = false

    package init() {}

    /// Whether the next step begins a pass over the shard.
    package var isAtStart: Bool { position.count == 1 }

    /// Whether the shard has no orphans, as far as the steps so far show.
    package func isClean(at mark: TabletMark) -> Bool {
        !mark.flags.contains(.holdsCollections)
            || (notedIndex == mark.appliedIndex && checking.isEmpty && waiting.isEmpty)
    }

    /// Takes the shard's changes from the last call up to `mark`; without them, a step checks every head.
    package mutating func note(_ changes: ChangedKeys, through mark: TabletMark) {
        changes.add(to: &waiting)
        notedIndex = mark.appliedIndex
    }

    /// Checks the shard's next head rows for orphans, with a budget of its own.
    package mutating func step<Store: RowStore>(_ shard: PinnedShard<Store>) throws(ApplyError) -> [Orphan] {
        var budget = Budget()
        return try step(shard, &budget)
    }

    /// Checks the shard's next head rows for orphans.
    ///
    /// Runs on a worker thread.
    package mutating func step<Store: RowStore>(
        _ shard: PinnedShard<Store>,
        _ budget: inout Budget
    ) throws(ApplyError) -> [Orphan] {
        hasBacklog = false
        if notedIndex != shard.mark.appliedIndex { note(ChangedKeys(), through: shard.mark) }
        guard !isClean(at: shard.mark) else { return [] }
        if checking.isEmpty { swap(&checking, &waiting) }
        var walk = try ShardWalk(
            shard.reader,
            lower: position,
            upper: [CollectionFormat.pagePrefix],
            readsStrings: false
        )
        var (orphans, heads, ranges) = ([Orphan](), 0, (collections: 0, strings: 0))
        var idleHeads = 0
        defer { budget.heads -= Self.headsPerShard }
        while walk.isInside {
            guard !budget.isSpent, ranges.collections < Self.collectionRangesMax, ranges.strings < Self.stringRangesMax
            else {
                position = Array(walk.rowKey)
                hasBacklog = budget.heads > 0 || ranges.strings > 0 || orphans.count * 64 > heads
                return orphans
            }
            let head = PageKey(rowKey: walk.rowKey)
            if let head, !checking.contains(head.slot) { idleHeads += 1 } else { idleHeads = 0 }
            if let head, idleHeads > Self.idleHeadsMax {
                guard let slot = checking.slot(after: head.slot) else { break }
                let lower = PageKey(slot: slot, id: 0, part: .head).rowKey
                walk = try ShardWalk(
                    shard.reader,
                    lower: lower,
                    upper: [CollectionFormat.pagePrefix],
                    readsStrings: false
                )
                (idleHeads, budget.heads) = (0, budget.heads - Self.headsPerShard)
                continue
            }
            if let head, checking.contains(walk.rowBytes), try Self.isOrphan(head, owner: walk.rowBytes, shard.reader) {
                let (pages, isString) = try Self.pages(of: head, in: shard)
                if let pages {
                    budget.pages -= pages.count
                } else if isString {
                    ranges.strings += 1
                } else {
                    ranges.collections += 1
                }
                orphans.append(Orphan(head: head, pages: pages))
                // Its removal may get lost, so the next pass checks it again.
                waiting.insert(walk.rowBytes, in: head.slot)
            }
            (heads, budget.heads) = (heads + 1, budget.heads - 1)
            try walk.step()
        }
        (position, checking) = ([CollectionFormat.headPrefix], .empty)
        return orphans
    }

    private static func isOrphan<Store: RowStore>(
        _ head: PageKey,
        owner: UnsafeRawBufferPointer,
        _ reader: ShardReader<Store>
    ) throws(ApplyError) -> Bool {
        do {
            return try reader.keyRow(owner, memoryOnly: false)?.collectionID != head.id
        } catch {
            throw ApplyError(error, in: reader.shard)
        }
    }

    /// Lists the pages under a head; nil if a range deletion must remove them.
    private static func pages<Store: RowStore>(
        of head: PageKey,
        in shard: PinnedShard<Store>
    ) throws(ApplyError) -> (pages: [PageKey]?, isString: Bool) {
        // Further parts of a large write may be in the log already, and a list would miss them.
        guard !LoggedParts.isID(head.id) else { return (nil, false) }
        let bounds = head.pageBounds
        var walk = try ShardWalk(shard.reader, lower: bounds.lower, upper: bounds.upper, readsStrings: false)
        var pages: [PageKey] = []
        while walk.isInside, pages.count < singlePagesMax, let page = PageKey(rowKey: walk.rowKey) {
            if page.part == .bytes {
                let maps = try StringMaps(of: head, shard.reader)
                // Damaged maps could omit pages, which no later step would find.
                let isListed = maps.pageCount <= singlePagesMax && maps.pages.first == page
                return (isListed ? pages + maps.pages : nil, true)
            }
            pages.append(page)
            try walk.step()
        }
        return (walk.isInside ? nil : pages, false)
    }
}

extension EntryBuilder {
    /// Adds a command that removes an orphaned collection.
    ///
    /// Each replica rechecks that no key refers to it.
    package mutating func append(_ orphan: Collector.Orphan, shard: ShardID, epoch: Epoch) {
        var request = [UInt8](request: .collect, in: orphan.head.slot)
        request.append(littleEndian: orphan.head.id)
        request.append(orphan.pages == nil ? 1 : 0)
        for page in orphan.pages ?? [] {
            request.append(page.part.rawValue)
            request.append(varint: page.number)
        }
        _ = request.withUnsafeBytes { append($0, shard: shard, epoch: epoch) }
    }

    /// Appends a command that removes a hash's expired fields.
    package mutating func appendPurge(_ key: [UInt8], shard: ShardID, epoch: Epoch) {
        var batch = RequestBatch()
        batch.collection(.purge, [key], tag: 0)
        append(batch.items[0], of: batch, shard: shard, epoch: epoch)
    }
}

extension ShardStateMachine {
    /// Removes a collection's rows, unless a key still refers to the collection.
    func collect(_ fields: UnsafeRawBufferPointer, in slot: Slot) throws(ApplyError) -> StagedReply {
        let orphan = try decoding(Collector.Orphan(fields, in: slot))
        let (head, pages) = (orphan.head, orphan.pages)
        let isOrphan = try unlessInterrupted {
            try page(head).map { try storedRow(of: $0[...])?.collectionID != head.id } ?? false
        }
        guard isOrphan == true else { return StagedReply(outcome: .absent) }
        var changes = RowChanges()
        for key in [head] + (pages ?? []) { changes.pages.set(key, to: nil) }
        guard entry.stage(changes) else { return entry.failedAsFull() }
        if pages == nil { entry.batch.deleteRange(head.pageBounds.lower, head.pageBounds.upper) }
        return StagedReply(outcome: .done)
    }
}

extension Collector.Orphan {
    /// Decodes the fields of a `collect` request.
    package init(_ fields: UnsafeRawBufferPointer, in slot: Slot) throws(DecodingError) {
        var reader = ByteReader(fields)
        let id: UInt64 = try reader.readLittleEndian()
        let isWhole = try reader.readByte() != 0
        var pages: [PageKey] = []
        while !reader.isAtEnd {
            let number = try reader.readByte()
            guard let part = PageKey.Part(rawValue: number) else { throw .invalid(offset: 0, what: "part \(number)") }
            pages.append(PageKey(slot: slot, id: id, part: part, number: try reader.readVarint()))
        }
        self.init(head: PageKey(slot: slot, id: id, part: .head), pages: isWhole ? nil : pages)
    }
}

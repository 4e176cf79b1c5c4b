package import KVBase
package import KVCollections
import KVRequests
import KVStorage

/// Incrementally finds the rows of deleted collections, so that the leader can log their removal.
///
/// Deleting, overwriting or expiring a collection changes only its key's row. Each spread collection has a *head* row
/// that names its key. The collection is an orphan if that key's row does not carry its id. Ids are never reused, so an
/// orphan stays an orphan.
package struct Collector: Sendable {
    package struct Orphan: Sendable {
        package let head: PageKey
        /// The pages to delete one by one, or nil if there are so many that a range deletion is cheaper.
        package let pages: [PageKey]?
    }

    private static let headsMax = 4_096
    /// A collection with more pages than this is removed with a range deletion.
    private static let singlePagesMax = 1_024
    /// The maximum numbers of pages and of range deletions in one round.
    ///
    /// Range deletions are costly: each one slows down scans, and 128 of them force a memtable flush.
    private static let pagesMax = 16_384
    private static let rangesMax = 4

    private var position = [CollectionFormat.headPrefix]
    /// Whether the last round stopped at a limit, and more orphans are likely to be waiting.
    package private(set) var hasBacklog = false

    package init() {}

    /// Whether the next round begins a pass over the shard.
    package var isAtStart: Bool { position.count == 1 }

    /// Checks the shard's next head rows for orphans.
    ///
    /// Runs on a worker thread.
    package mutating func round<Store: RowStore>(_ shard: PinnedShard<Store>) throws(ApplyError) -> [Orphan] {
        hasBacklog = false
        guard shard.mark.flags.contains(.holdsCollections) else { return [] }
        var walk = try ShardWalk(shard.reader, lower: position, upper: [CollectionFormat.pagePrefix])
        var (orphans, heads, pages, ranges) = ([Orphan](), 0, 0, 0)
        while walk.isInside {
            guard heads < Self.headsMax, pages < Self.pagesMax, ranges < Self.rangesMax else {
                position = Array(walk.rowKey)
                hasBacklog = heads < Self.headsMax || orphans.count * 64 >= Self.headsMax
                return orphans
            }
            if let head = PageKey(rowKey: walk.rowKey), try Self.isOrphan(head, owner: walk.rowBytes, shard.reader) {
                let orphan = try Self.orphan(head, in: shard)
                if let count = orphan.pages?.count { pages += count } else { ranges += 1 }
                orphans.append(orphan)
            }
            heads += 1
            try walk.step()
        }
        position = [CollectionFormat.headPrefix]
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

    private static func orphan<Store: RowStore>(
        _ head: PageKey,
        in shard: PinnedShard<Store>
    ) throws(ApplyError) -> Orphan {
        let bounds = head.pageBounds
        var walk = try ShardWalk(shard.reader, lower: bounds.lower, upper: bounds.upper)
        var pages: [PageKey] = []
        while walk.isInside, pages.count < singlePagesMax, let page = PageKey(rowKey: walk.rowKey) {
            pages.append(page)
            try walk.step()
        }
        return Orphan(head: head, pages: walk.isInside ? nil : pages)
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

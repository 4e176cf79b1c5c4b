package import KVBase
import KVCollections
import KVRequests
import KVStorage

/// The properties of a key that eviction needs, without its name and value.
struct KeyFacts: Sendable {
    let hash: UInt64
    let version: UInt64
    /// 0 if the key has no expiry.
    let expiresAt: UInt64
    /// The id under which the pages of a collection are stored; nil if there are no pages to measure.
    let collection: UInt64?
    /// The size of the key's own row, and of the pages of a long string.
    let rowBytes: UInt64

    init(_ key: UnsafeRawBufferPointer, _ row: StoredValue, rowBytes: Int) {
        (hash, version, expiresAt) = (AccessTable.hash(of: key), row.version, row.expiresAt)
        collection = row.isSpreadCollection ? try? CollectionFormat.id(ofSpread: row.bytes) : nil
        self.rowBytes = UInt64(key.count + rowBytes + row.stringPageBytes)
    }
}

/// A change to the size of a key.
///
/// Each case gives the new state, so it is harmless to see a change twice.
enum SizeChange: Sendable {
    case written(KeyFacts)
    case removed(hash: UInt64)
    /// A page of a collection was written, or removed if its size is 0.
    case page(of: KeyFacts, hash: UInt64, bytes: UInt64)
    /// The key took over pages that are already stored, as after RENAME.
    case adopted(key: [UInt8])
    /// All keys of the database were removed.
    case cleared

    static func page(of owner: KeyFacts, _ rowKey: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer?) -> Self {
        .page(of: owner, hash: AccessTable.hash(of: rowKey), bytes: UInt64(value.map { rowKey.count + $0.count } ?? 0))
    }
}

/// Derives size changes from the batches that a leader writes to its tablets.
///
/// All commands write through a batch, so no command needs to know about eviction or read an old value for it.
///
/// SENDABLE: used by whichever thread applies the group's entries, and on the home scheduler between entries.
package final class SizeChangeLog: @unchecked Sendable {
    package struct Changes: Sendable {
        typealias Item = (shard: ShardID, database: Database, change: SizeChange)

        /// The items before `items`, in separate arrays, so that adding those of a large batch copies nothing.
        fileprivate var earlier: [[Item]] = []
        fileprivate var items: [Item] = []
        /// The size of the written rows.
        package fileprivate(set) var bytes = 0

        package var count: Int { earlier.reduce(items.count) { $0 + $1.count } }
        var all: some Sequence<Item> { (earlier + [items]).joined() }
    }

    /// The databases whose changes are recorded.
    package var databases = DatabaseSet.none
    package private(set) var pending = Changes()

    package init() {}

    init(databases: DatabaseSet) { self.databases = databases }

    package func take() -> Changes { exchange(&pending, with: Changes()) }

    /// Moves the changes that a worker has recorded in `other` to this log.
    func takeOver(_ other: SizeChangeLog) {
        let changes = other.take()
        pending.earlier += [exchange(&pending.items, with: []), changes.items]
        pending.bytes += changes.bytes
    }

    /// Records a batch that is about to be written to a shard whose revision is `revision`.
    func record(_ batch: borrowing WriteBatch, in shard: ShardID, after revision: UInt64) {
        // A batch that changes a collection's pages also writes its key's row, either before or after the pages. So
        // collect the keys first, and attribute the pages in a second pass.
        var collections: [UInt64: (head: PageKey, database: Database, key: KeyFacts)] = [:]
        batch.forEachMutation { mutation in
            switch mutation {
            case .row(let rowKey, let value) where rowKey.first == TabletRows.userPrefix:
                let key = UnsafeRawBufferPointer(rebasing: rowKey.dropFirst())
                let database = Database(of: key)
                guard databases.contains(database) else { return }
                guard let value, let row = try? StoredValue(value) else {
                    collections[AccessTable.hash(of: key)] = nil
                    return pending.items.append((shard, database, .removed(hash: AccessTable.hash(of: key))))
                }
                let facts = KeyFacts(key, row, rowBytes: value.count)
                pending.items.append((shard, database, .written(facts)))
                pending.bytes += key.count + value.count
                collections[facts.hash] = facts.collection.map {
                    (PageKey(slot: Slot(key: key), id: $0, part: .head), database, facts)
                }
            case .range(let start, let end):
                for database in Self.databases(from: start, to: end) where databases.contains(database) {
                    pending.items.append((shard, database, .cleared))
                    collections = collections.filter { $0.value.database != database }
                }
            case .row(let rowKey, let value):
                if let value, PageKey(rowKey: rowKey)?.part == .bytes { pending.bytes += value.count }
            }
        }
        guard !collections.isEmpty else { return }
        let owners = Dictionary(collections.values.map { ($0.head, ($0.database, $0.key)) }) { first, _ in first }
        recordPages(batch, in: shard, after: revision, owners)
    }

    /// Records the batch's page changes for the keys in `owners`.
    ///
    /// Pages without an owner belong to deleted collections, which no longer count towards the size.
    private func recordPages(
        _ batch: borrowing WriteBatch,
        in shard: ShardID,
        after revision: UInt64,
        _ owners: [PageKey: (database: Database, key: KeyFacts)]
    ) {
        batch.forEachMutation { mutation in
            guard case .row(let rowKey, let value) = mutation, let page = PageKey(rowKey: rowKey),
                let owner = owners[PageKey(slot: page.slot, id: page.id, part: .head)]
            else { return }
            if page.part != .head {
                pending.items.append((shard, owner.database, .page(of: owner.key, rowKey, value)))
                pending.bytes += value?.count ?? 0
            } else if let value, page.id <= revision {
                // Ids come from the revision counter, so this collection is older than the batch. Its head row changed
                // because another key took over its pages.
                pending.items.append((shard, owner.database, .adopted(key: Array(value))))
            }
        }
    }

    /// The databases that a range deletion covers; no deletion covers only a part of one.
    private static func databases(from start: UnsafeRawBufferPointer, to end: UnsafeRawBufferPointer) -> [Database] {
        Database.selectable.filter { database in
            let first = [TabletRows.userPrefix] + database.prefix
            return !first.lexicographicallyPrecedes(start) && first.lexicographicallyPrecedes(end)
        }
    }
}

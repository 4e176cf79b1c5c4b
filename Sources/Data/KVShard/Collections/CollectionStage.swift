import KVBase
import KVCollections
import KVRequests
import KVStorage

/// The changes to a shard's collections that are staged while one log entry is applied.
///
/// The changed rows are added to the write batch only at the end of the entry. A row is therefore written once, even if
/// many commands change it.
struct CollectionStage {
    /// The read limit, in bytes, for applying an entry on the home scheduler.
    ///
    /// It grows with `commandCount`, so that a long pipeline of cheap commands need not be rerun on a worker.
    static func homeWorkBytesMax(_ commandCount: Int) -> Int { min(12 << 20, 4 << 20 + commandCount * 8 << 10) }

    /// The largest page to cache.
    ///
    /// Larger pages hold a single long value, and would evict many small pages.
    static let rememberedBytesMax = 4 << 10

    var pages = PageChanges()
    /// In an overlay, the pages that its earlier entries changed, which may not have reached the store yet.
    var earlierPages = PageChanges()
    /// The total size of the changed pages and deferred key rows.
    var byteCount = 0
    /// The databases that this entry has cleared.
    ///
    /// Their old rows are still in the store, and must be ignored. `arePagesCleared` records the same for collection
    /// pages.
    var cleared = DatabaseSet.none
    var arePagesCleared = false
    /// The arena's size at the last savepoint.
    ///
    /// Rows before this offset must not be overwritten in place, because a rollback needs them.
    var arenaFloor = 0
    var workBytes = 0
    /// The limit on `workBytes`; a command that would exceed it is interrupted.
    ///
    /// If this is nil, the home scheduler uses `homeWorkBytesMax`, and a worker has no limit.
    var workBytesMax: Int?
    var needsWorker = false
    /// Whether the entry wrote a spread collection with an unusually long key row; see `LongPages.hasLongRoot`.
    var hasLongRoot = false
    /// Whether a command may read keys that its arguments do not name.
    ///
    /// If so, the writes to all keys must be tracked.
    var readsUnnamedKeys = false
    /// The long strings that the entry's reads have opened; the `integer` of such a read's reply is its position here.
    var openings: [LoggedOpening]?

    mutating func goBack(to earlier: CollectionStage, keepsPages: Bool) {
        if !keepsPages { (pages, byteCount) = (earlier.pages, earlier.byteCount) }
        (cleared, arePagesCleared, earlierPages) = (earlier.cleared, earlier.arePagesCleared, earlier.earlierPages)
    }
}

extension PageKey {
    /// The page's key in the block cache; nil for heads and the pages of strings, which are not cached.
    ///
    /// A head row may be looked up after a range deletion, when a cached copy would be stale. Other pages are never
    /// read after deletion, because collection ids are not reused within a slot.
    func remembered(_ plantedBugs: PlantedBugs) -> RememberedKey? {
        let slot = plantedBugs.contains(.remembersWithoutSlot) ? 0 : UInt64(slot.rawValue)
        return part == .head || part == .bytes ? nil : RememberedKey(family: id, number: place | slot << 49)
    }
}

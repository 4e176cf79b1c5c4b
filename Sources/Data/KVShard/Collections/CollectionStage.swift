import KVBase
import KVCollections
import KVRequests
import KVStorage

/// The changes that one entry's commands on collections have staged in one shard.
///
/// Their rows enter the batch only at the end of the entry, so a row that many commands change is written once.
struct CollectionStage {
    /// How many bytes an entry with this many commands may read on the home scheduler.
    ///
    /// A long pipeline of short commands gets more, because it would otherwise have to run again on a worker.
    static func homeWorkBytesMax(_ commandCount: Int) -> Int { min(12 << 20, 4 << 20 + commandCount * 8 << 10) }

    /// A larger page holds one long value, and would push many small pages out of the block cache.
    static let rememberedBytesMax = 4 << 10

    var pages = PageChanges()
    /// The size of the changed pages and of the deferred rows of keys.
    var byteCount = 0
    /// The databases and pages that this entry has cleared; their rows in the store must be ignored.
    var cleared = DatabaseSet.none
    var arePagesCleared = false
    /// Deferred rows at or after this arena offset may be overwritten in place; earlier ones belong to a savepoint.
    var arenaFloor = 0
    var workBytes = 0
    /// A command is interrupted if `workBytes` would exceed this; nil uses the default for the current thread.
    var workBytesMax: Int?
    var needsWorker = false
    /// Whether the row of a spread collection is long enough for `LongPages`.
    var hasLongRoot = false
    /// Whether a staged change depends on the shard's chained hash.
    var hasUsedHash = false
    /// Whether a command may read any key, so that the writes to all keys must be tracked.
    var readsUnnamedKeys = false

    mutating func goBack(to earlier: CollectionStage, keepsPages: Bool) {
        if !keepsPages { (pages, byteCount) = (earlier.pages, earlier.byteCount) }
        (cleared, arePagesCleared) = (earlier.cleared, earlier.arePagesCleared)
    }
}

/// One shard's part of an entry, as a worker prepared it.
struct PreparedEntry: Sendable {
    let mark: TabletMark
    let batch: WriteBatch
    let pages: PageChanges
    let hasLongRoot: Bool
    let arena: [UInt8]
    let replies: [StagedReply]
    let faults: [ServiceError]
    let events: KeyEvents
    let expiredCount: UInt64
}

extension PageKey {
    /// The page's key in the block cache.
    ///
    /// Head rows are not cached, because they can be read after a range deletion has removed them. Other rows cannot,
    /// since collection ids are never reused.
    var remembered: RememberedKey? { part == .head ? nil : RememberedKey(family: id, number: place) }
}

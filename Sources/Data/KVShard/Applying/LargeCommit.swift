import KVBase
import KVCollections
import KVStorage

/// The parts of a shard's commit that grow with the entry, done ahead by a worker.
///
/// The home scheduler then commits the entry in constant time.
struct LargeCommit: Sendable {
    let built: BuiltBatch
    let longPages: LongPages
    /// Whether the entry changes a page that the block cache may hold.
    let outdatesRemembered: Bool
    /// Nil unless the leader was measuring its keys.
    let sizeChanges: SizeChangeLog?
    /// The entry's rows, kept here so that a worker can be the last to release them.
    let rows: (batch: WriteBatch, pages: PageChanges)
}

extension ShardStateMachine {
    /// Returns the job that makes the `LargeCommit` of the prepared entry; nothing may be committed until it ends.
    func largeCommitJob(measuring databases: DatabaseSet?) -> @Sendable () -> LargeCommit? {
        let (batch, pages, next) = (entry.batch, entry.collections.pages, entry.mark)
        return { [shard, store, longPages, plantedBugs, revision = mark.revision] in
            guard let built = store.makeBuilt(batch, mark: next) else { return nil }
            var (longPages, outdatesRemembered) = (longPages, false)
            for change in pages where change.key.part != .bytes {
                longPages.note(bytes: change.page?.count ?? 0, of: change.key)
                if change.key.remembered(plantedBugs) != nil { outdatesRemembered = true }
            }
            let sizeChanges = databases.map(SizeChangeLog.init(databases:))
            sizeChanges?.record(batch, in: shard, after: revision)
            return LargeCommit(
                built: built,
                longPages: longPages,
                outdatesRemembered: outdatesRemembered,
                sizeChanges: sizeChanges,
                rows: (batch, pages)
            )
        }
    }

    /// Like `commit`, for an entry whose `largeCommit` has arrived.
    @inline(never)
    func commit(_ large: LargeCommit) throws(StorageError) {
        try store.write(large.built)
        if large.outdatesRemembered { store.forgetRemembered() }
        (longPages, entry.collections.pages) = (large.longPages, PageChanges())
        endCommit()
    }
}

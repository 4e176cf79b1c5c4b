import KVBase
import KVCollections
import KVRequests
import KVStorage

// FLUSHALL and FLUSHDB: range deletions, which take constant time.

extension ShardStateMachine {
    /// Removes all keys of the given databases.
    ///
    /// If `databases` is nil, every key is removed, including the cluster's internal keys.
    func clear(_ databases: DatabaseSet?) -> StagedReply {
        staged.revision += 1
        var hash = ContentHash(staged.chainedHash)
        hash.add(staged.revision)
        for (start, end) in rowRanges(of: databases) {
            stagedBytes += 24
            batch.deleteRange(start, end)
            start.withUnsafeBytes { hash.add($0) }
            end.withUnsafeBytes { hash.add($0) }
        }
        staged.chainedHash = hash.value
        // Mark the cleared keys as absent, because the store keeps their old rows until the entry is written.
        for position in known.positions where databases?.contains(Database(of: known.key(at: position))) != false {
            known[position] = .absent
        }
        let cleared = databases ?? .all
        collections.cleared.rawValue |= cleared.rawValue
        if cleared == .all {
            (collections.pages, collections.earlierPages) = (PageChanges(), PageChanges())
            collections.arePagesCleared = true
        }
        withUnsafeBytes(of: cleared.rawValue.littleEndian) {
            if demand.contains(.changes) { events.append(.flush, $0) }
            recordChange(.flush, $0)
        }
        return StagedReply(outcome: .done)
    }

    /// The row ranges to delete.
    ///
    /// Collection pages do not record their database, so they are included only if all databases are cleared. Otherwise
    /// the garbage collector removes them later.
    private func rowRanges(of databases: DatabaseSet?) -> [(start: [UInt8], end: [UInt8])] {
        let (first, end) = ([TabletRows.userPrefix], [TabletRows.dataEnd(staged)])
        guard let databases else { return [(first, end)] }
        guard databases != .all else { return TabletRows.ranges(around: Database.system.prefix, until: end) }
        return Database.selectable.filter(databases.contains).flatMap(TabletRows.userRanges)
    }
}

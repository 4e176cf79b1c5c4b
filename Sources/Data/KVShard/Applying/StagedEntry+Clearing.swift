import KVBase
import KVCollections
import KVRequests
import KVStorage

// FLUSHALL, FLUSHDB and the release of a shard: range deletions, which take constant time.

extension StagedEntry {
    /// Removes all keys of the given databases.
    ///
    /// If `databases` is nil, every key is removed, including the cluster's internal keys.
    mutating func clear(_ databases: DatabaseSet?) -> StagedReply {
        removals.append(Removal(of: databases ?? .all, version: mark.revision))
        mark.revision += 1
        var hash = ContentHash(mark.chainedHash)
        hash.add(mark.revision)
        for (start, end) in Self.rowRanges(of: databases, under: mark) {
            stagedBytes += 24
            batch.deleteRange(start, end)
            start.withUnsafeBytes { hash.add($0) }
            end.withUnsafeBytes { hash.add($0) }
        }
        mark.chainedHash = hash.value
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

    /// Deletes all rows of a shard that has moved to another group.
    mutating func release(from applied: TabletMark) {
        mark.flags.insert(.released)
        batch.deleteRange([TabletRows.internalPrefix], [TabletRows.dataEnd(applied)])
        mark.dropHistory(in: &batch)
        mark.dropEtcdRows(in: &batch)
    }

    /// The row ranges to delete.
    ///
    /// Collection pages do not record their database, so they are included only if all databases are cleared. Otherwise
    /// the garbage collector removes them later.
    private static func rowRanges(
        of databases: DatabaseSet?,
        under mark: TabletMark
    ) -> [(start: [UInt8], end: [UInt8])] {
        let (first, end) = ([TabletRows.userPrefix], [TabletRows.dataEnd(mark)])
        guard let databases else { return [(first, end)] }
        guard databases != .all else { return TabletRows.ranges(around: Database.system.prefix, until: end) }
        return Database.selectable.filter(databases.contains).flatMap(TabletRows.userRanges)
    }
}

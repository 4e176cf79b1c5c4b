import Synchronization

// Tables written by older releases have no expiry index. Each such table is first read once to build an index in
// memory. Later, when no other compaction is due, tables with expiring rows are rewritten with the index. For the
// remaining tables, the manifest just records that no row expires.

extension Tablet {
    /// How many tables have no expiry index on disk yet.
    ///
    /// Thread-safe.
    package var unindexedTableCount: Int { currentView.version.olderTables.count { $0.file.needsExpiryIndex } }

    /// Builds the expiry index for the first unindexed table whose file number is greater than the given number.
    ///
    /// Returns that table's number, or nil if no table is left. An unreadable table stays unindexed. Call this on a
    /// worker.
    package func indexExpiries(ofTableAfter number: UInt64) -> UInt64? {
        let tables = currentView.version.olderTables.map(\.file).filter {
            $0.metadata.number > number && $0.expirySteps == nil
        }
        guard let expiry = options.expiry, let file = tables.min(by: { $0.metadata.number < $1.metadata.number })
        else { return nil }
        do throws(StorageError) { try file.indexExpiries(expiry) } catch { noteReadError(error) }
        return file.metadata.number
    }

    /// Returns a table that has no expiry index yet, if any.
    func tableToIndex(_ version: Version) -> SSTableFile? {
        options.expiry == nil ? nil : version.olderTables.last { $0.file.expirySteps == nil }?.file
    }

    /// Builds one table's expiry index in memory, and returns false if no table needs an index.
    ///
    /// This work is scheduled in place of a compaction.
    func indexTable() -> Bool {
        guard let expiry = options.expiry, let file = tableToIndex(currentView.version) else { return false }
        do throws(StorageError) { try file.indexExpiries(expiry) } catch {
            noteReadError(error)
            let retryAt = options.clock.monotonicNanoseconds + options.retryNanoseconds
            background.withLock { $0.compactionRetryAt = retryAt }
        }
        return true
    }

    /// Plans to persist one table's expiry index, once all tables have an index in memory.
    func planIndexing(_ version: Version) -> CompactionPlan? {
        guard options.expiry != nil, tableToIndex(version) == nil,
            let (level, file) = version.olderTables.first(where: { $0.file.needsExpiryIndex })
        else { return nil }
        return CompactionPlan(inPlace: file, level: level, isTrivialMove: file.recordedMetadata.expirySteps != nil)
    }
}

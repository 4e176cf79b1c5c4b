import Synchronization

// Tables of older releases have no expiry index. Each is first read once, which gives it an index in memory. When no
// other compaction is due, those with expiries are rewritten, and the others get a note in the manifest.

extension Tablet {
    /// How many tables have no expiry index on disk yet.
    ///
    /// Thread-safe.
    package var unindexedTableCount: Int { currentView.version.olderTables.count { $0.file.needsExpiryIndex } }

    /// Makes the next table after `number` searchable by time, and returns its number; nil if none is left.
    ///
    /// A table that cannot be read stays as it is. For a worker thread.
    package func indexExpiries(ofTableAfter number: UInt64) -> UInt64? {
        let tables = currentView.version.olderTables.map(\.file).filter {
            $0.metadata.number > number && $0.expirySteps == nil
        }
        guard let expiry = options.expiry, let file = tables.min(by: { $0.metadata.number < $1.metadata.number })
        else { return nil }
        do throws(StorageError) { try file.indexExpiries(expiry) } catch { noteReadError(error) }
        return file.metadata.number
    }

    /// A table that cannot be searched by time yet.
    func tableToIndex(_ version: Version) -> SSTableFile? {
        options.expiry == nil ? nil : version.olderTables.last { $0.file.expirySteps == nil }?.file
    }

    /// Indexes one table in memory, in place of a compaction; returns false if there is none.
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

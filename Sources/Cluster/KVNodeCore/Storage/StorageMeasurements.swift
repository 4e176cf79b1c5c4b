package import KVStorage

/// Totals over all tablets and their shared caches.
package struct StorageMeasurements: Sendable {
    package var flushedBytes: UInt64 = 0
    /// The number of SSTables that were moved to another level without being rewritten.
    package var trivialMoves: UInt64 = 0
    package var compactionBytesRead: UInt64 = 0
    package var compactionBytesWritten: UInt64 = 0
    /// The total size of the SSTables that are waiting to be compacted.
    package var compactionBacklogBytes: UInt64 = 0
    /// The number of batches that were refused because the memtables were full.
    package var stalls: UInt64 = 0
    /// The number of background jobs that have failed.
    package var failures: UInt64 = 0
    /// The number of memtables that are waiting to be flushed.
    package var sealedMemtables: UInt64 = 0
    /// The highest write backpressure of any tablet, from 0 to 1.
    package var pressure: Double = 0
    package var tablesPerLevel: [UInt64] = []
    package var bytesPerLevel: [UInt64] = []
    package var valueFiles = 0
    package var valueFileBytes: UInt64 = 0
    package var deadValueBytes: UInt64 = 0
    package var memtableBytes: UInt64 = 0
    package var memtableBytesMax: UInt64 = 0
    /// Blocks found in the cache.
    package var cacheHits: UInt64 = 0
    /// The number of blocks that were read directly from the page cache, without using a worker thread.
    package var inlineReads: UInt64 = 0
    /// Expired keys that were removed or replaced.
    package var expiredKeys: UInt64 = 0
    package var evictedKeys: UInt64 = 0
    /// The largest delay in deleting expired rows among the groups that this node leads.
    package var expiryDelayMilliseconds: UInt64 = 0
    /// The number of SSTables whose expiry index has not been written to disk yet.
    package var unindexedTables = 0
    /// The estimated size of the rows that cleaning has yet to remove after splits.
    package var foreignBytes: UInt64 = 0
    /// The total size of the indexes and filters of all open SSTables, in bytes.
    package var indexBytes: UInt64 = 0
    package var openTables = 0
    package var tableOpenings: UInt64 = 0
    /// Blocks not found in the block cache.
    package var cacheMisses: UInt64 = 0
    package var cacheBytes: UInt64 = 0
    package var cacheBytesMax: UInt64 = 0
    /// The number of SSTable bytes whose checksums were verified in the background.
    package var checkedBytes: UInt64 = 0
    /// The number of SSTable lookups that were skipped because the table's filter ruled out the key.
    package var filterNegatives: UInt64 = 0
    /// The number of lookups in which an SSTable's filter matched, but the table did not contain the key.
    package var filterFalsePositives: UInt64 = 0

    package init() {}

    /// Adds a tablet's cumulative counters.
    package mutating func addCounters(_ statistics: TabletStatistics) {
        flushedBytes += statistics.flushedBytes
        trivialMoves += statistics.trivialMoves
        compactionBytesRead += statistics.compactionBytesRead
        compactionBytesWritten += statistics.compactionBytesWritten
        stalls += statistics.stalls
        failures += statistics.failures
    }
}

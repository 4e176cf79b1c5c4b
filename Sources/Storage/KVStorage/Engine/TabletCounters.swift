import Synchronization

/// A tablet's event counters; thread-safe.
final class TabletCounters: Sendable {
    let flushes = Atomic<UInt64>(0)
    let flushedBytes = Atomic<UInt64>(0)
    let compactions = Atomic<UInt64>(0)
    let trivialMoves = Atomic<UInt64>(0)
    let compactionBytesRead = Atomic<UInt64>(0)
    let compactionBytesWritten = Atomic<UInt64>(0)
    let stalls = Atomic<UInt64>(0)
    let failures = Atomic<UInt64>(0)
    /// The number of deletions that iterators have skipped since this counter was last read.
    let skippedDeletions = Atomic<UInt64>(0)
}

/// A snapshot of a tablet's counters and sizes.
package struct TabletStatistics: Sendable, Equatable {
    /// Memtables written to level 0.
    package var flushes: UInt64
    package var flushedBytes: UInt64
    /// Compactions that rewrote tables.
    package var compactions: UInt64
    /// The number of tables that were moved to another level without being rewritten.
    package var trivialMoves: UInt64
    package var compactionBytesRead: UInt64
    package var compactionBytesWritten: UInt64
    /// Writes refused because memtables were full.
    package var stalls: UInt64
    package var failures: UInt64
    package var tablesPerLevel: [Int]
    package var bytesPerLevel: [UInt64]
    package var valueFileCount: Int
    package var valueFileBytes: UInt64
    /// The estimated part of `valueFileBytes` that no table refers to.
    package var deadValueBytes: UInt64
    /// Memtables that wait for their flush.
    package var sealedMemtables: Int
    package var activeMemtableBytes: Int
    /// The estimated size of the other halves' rows that splits have left behind, and that are not removed yet.
    package var foreignBytes: UInt64

    /// The size of all tables and value files.
    package var fileBytes: UInt64 { bytesPerLevel.reduce(valueFileBytes, +) }

    /// The estimated size of the shard's own rows, in files and in the active memtable.
    package var ownBytes: UInt64 {
        let all = fileBytes - deadValueBytes + UInt64(activeMemtableBytes)
        return all - min(all, foreignBytes)
    }
}

extension Tablet {
    /// The current values of the tablet's counters.
    ///
    /// Any thread may read this property.
    package var statistics: TabletStatistics {
        let (version, sealed, foreign) = background.withLock { ($0.version, $0.sealed.count, foreignBytes($0)) }
        // Avoid key paths here. They would be interpreted at run time, for every tablet, even on an idle node.
        return TabletStatistics(
            flushes: counters.flushes.load(ordering: .relaxed),
            flushedBytes: counters.flushedBytes.load(ordering: .relaxed),
            compactions: counters.compactions.load(ordering: .relaxed),
            trivialMoves: counters.trivialMoves.load(ordering: .relaxed),
            compactionBytesRead: counters.compactionBytesRead.load(ordering: .relaxed),
            compactionBytesWritten: counters.compactionBytesWritten.load(ordering: .relaxed),
            stalls: counters.stalls.load(ordering: .relaxed),
            failures: counters.failures.load(ordering: .relaxed),
            tablesPerLevel: version.levels.map { $0.files.count },
            bytesPerLevel: version.levels.map { $0.bytes },
            valueFileCount: version.values.entries.count,
            valueFileBytes: version.values.size,
            deadValueBytes: version.values.deadSize,
            sealedMemtables: sealed,
            activeMemtableBytes: activeBytes.load(ordering: .relaxed),
            foreignBytes: foreign
        )
    }
}

import KVStorage

/// Accumulates the storage counters of deleted replicas, so that the node's totals never decrease.
struct DeletedWork {
    private(set) var flushes: UInt64 = 0
    private(set) var compactions: UInt64 = 0
    private(set) var counters = NodeMeasurements.Storage()

    mutating func add(_ statistics: TabletStatistics) {
        flushes += statistics.flushes
        compactions += statistics.compactions
        counters.addCounters(statistics)
    }
}

extension NodeMeasurements.Storage {
    /// Adds a tablet's cumulative counters.
    mutating func addCounters(_ statistics: TabletStatistics) {
        flushedBytes += statistics.flushedBytes
        trivialMoves += statistics.trivialMoves
        compactionBytesRead += statistics.compactionBytesRead
        compactionBytesWritten += statistics.compactionBytesWritten
        stalls += statistics.stalls
        failures += statistics.failures
    }
}

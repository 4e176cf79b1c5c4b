import KVStorage

/// Accumulates the storage counters of deleted replicas, so that the node's totals never decrease.
struct DeletedWork {
    private(set) var flushes: UInt64 = 0
    private(set) var compactions: UInt64 = 0
    private(set) var counters = StorageMeasurements()

    mutating func add(_ statistics: TabletStatistics) {
        flushes += statistics.flushes
        compactions += statistics.compactions
        counters.addCounters(statistics)
    }
}

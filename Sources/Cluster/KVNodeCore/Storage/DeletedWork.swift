package import KVStorage

/// Accumulates the storage counters of deleted replicas, so that the node's totals never decrease.
package struct DeletedWork {
    package private(set) var flushes: UInt64 = 0
    package private(set) var compactions: UInt64 = 0
    package private(set) var counters = StorageMeasurements()

    package mutating func add(_ statistics: TabletStatistics) {
        flushes += statistics.flushes
        compactions += statistics.compactions
        counters.addCounters(statistics)
    }
}

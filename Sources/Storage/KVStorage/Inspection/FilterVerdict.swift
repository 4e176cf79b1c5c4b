/// Counts the tables whose key range covers a key, and how many of their Bloom filters match it.
package struct FilterVerdict: Sendable {
    /// The number of tables whose key range includes the key.
    package private(set) var tables: UInt64 = 0
    /// The number of tables whose Bloom filter also matches the key, so that a read would search them.
    package private(set) var passed: UInt64 = 0

    package init() {}

    package mutating func add(_ other: FilterVerdict) {
        tables += other.tables
        passed += other.passed
    }

    /// The fraction of tables that would be searched; for absent keys, this is the false-positive rate.
    package var passedShare: Double { tables == 0 ? 0 : Double(passed) / Double(tables) }

    mutating func note(passes: Bool) {
        tables += 1
        if passes { passed += 1 }
    }
}

extension Tablet {
    /// Probes the filters of all tables for a key, without searching them; for benchmarks.
    ///
    /// Thread-safe.
    /// - Throws: `file` or `corruption` if a table cannot be opened.
    package func filterVerdict(_ key: UnsafeRawBufferPointer) throws(StorageError) -> FilterVerdict {
        let key = ByteView(key)
        let hash = hashKey(key)
        var verdict = FilterVerdict()
        for level in currentView.version.levels {
            for position in level.files.indices where level.mayHold(position, key) {
                verdict.note(passes: try level.files[position].openReader().filterMayContain(key, hash))
            }
        }
        return verdict
    }

    /// Whether the tablet has no background work running or due.
    ///
    /// This means that all sealed memtables are flushed and all levels are within their target sizes. Thread-safe.
    package var isIdle: Bool {
        background.withLock { state in
            !state.isFlushing && !state.isCompacting && !state.isInstalling && state.sealed.isEmpty
                && (!options.compactsAutomatically || picker.plan(state.version) == nil && !hasValuesToRewrite(state))
        }
    }
}

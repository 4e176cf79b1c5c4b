import Synchronization

// If the store is used as a full cache, every write evicts as much data as it adds. In a small tablet, level 0 can then
// grow as large as all other levels before it has enough tables to trigger a compaction. While
// `SharedResources.savesSpace` is set, the size of level 0 therefore triggers a compaction too.

extension Tablet {
    /// Writers are not made to wait while the oversized level-0 tables total less than this many bytes.
    private static let owedBytesMin: UInt64 = 64 << 20

    /// Whether writers should wait, because the combined level 0 of these tablets is far too large for their data.
    ///
    /// A tablet's level 0 counts only while the tablet is compacting, so the wait ends as those compactions finish.
    /// Thread-safe.
    package static func oweSpace(_ tablets: some Sequence<Tablet>) -> Bool {
        var (owed, below): (UInt64, UInt64) = (0, 0)
        for tablet in tablets where tablet.options.shared.savesSpace {
            tablet.background.withLock { state in
                below += state.version.weightBelowLevelZero
                if state.isCompacting, tablet.picker.wastesSpace(state.version) {
                    owed += state.version.levels[0].weight
                }
            }
        }
        return owed >= owedBytesMin && owed * 2 >= below
    }
}

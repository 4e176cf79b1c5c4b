import Synchronization

// In a cache, every write displaces as much data as it adds. Level 0 can then be as large as the rest of a small tablet
// before its number of tables calls for a compaction. While `SharedResources.savesSpace` is set, its size counts too.

extension Tablet {
    /// Writers do not wait for less than this many bytes of level 0.
    private static let owedBytesMin: UInt64 = 64 << 20

    /// Whether writers should wait, because level 0 of these tablets together is far larger than it should be.
    ///
    /// Only tablets with a compaction under way count, so the wait ends when one of them finishes. Thread-safe.
    package static func oweSpace(_ tablets: some Sequence<Tablet>) -> Bool {
        var (owed, below): (UInt64, UInt64) = (0, 0)
        for tablet in tablets where tablet.options.shared.savesSpace {
            tablet.background.withLock { state in
                below += state.version.bytesBelowLevelZero
                if state.isCompacting, tablet.picker.wastesSpace(state.version) {
                    owed += state.version.levels[0].bytes
                }
            }
        }
        return owed >= owedBytesMin && owed * 2 >= below
    }
}

import KVBase
package import KVRequests
import KVStorage

/// Counts the keys with a prefix in each database, a slice at a time; use it on a worker thread.
///
/// Keys that have expired by the logged time are omitted.
package struct CensusWalk<Store: RowStore> {
    /// The fixed cost of a row, which is added to its size.
    private static var rowOverheadBytes: Int { 32 }

    package private(set) var census = KeyCensus()
    private var shards: ArraySlice<PinnedShard<Store>>
    private let bounds: (lower: [UInt8], upper: [UInt8])
    /// The place in the first of `shards`, if a slice has ended within it.
    private var paused: ShardWalk<Store>?

    package init(prefix: [UInt8], over shards: [PinnedShard<Store>]) {
        (self.shards, bounds) = (shards[...], ScanRequest(prefix: prefix).rowBounds)
    }

    /// Counts rows of about `bytesMax` bytes, and returns whether the count is complete.
    ///
    /// - Throws: if a row is damaged or a file cannot be read.
    package mutating func advance(bytesMax: Int, clock: inout ScanClock) throws(ApplyError) -> Bool {
        var bytes = 0
        while let shard = shards.first {
            var walk: ShardWalk<Store>
            if let begun = paused.take() {
                walk = begun
            } else {
                walk = try ShardWalk(shard.reader, lower: bounds.lower, upper: bounds.upper, readsStrings: false)
            }
            while walk.isInside {
                guard bytes < bytesMax else {
                    paused = walk
                    return false
                }
                let stored = try walk.row()
                if !clock.hides(stored, at: walk.userKey, of: shard) {
                    let count = KeyCensus.Count(expiresAt: shard.shownExpiry(of: stored))
                    census.add(count, toDatabase: Database(of: walk.userKey).number)
                }
                bytes += walk.rowKey.count + walk.rowBytes.count + Self.rowOverheadBytes
                try walk.step()
            }
            shards.removeFirst()
        }
        return true
    }
}

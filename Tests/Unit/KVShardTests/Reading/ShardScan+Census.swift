import KVRequests

@testable import KVShard

extension ShardScan {
    /// Counts with one row in each slice, so that every row is a place to resume.
    static func census<Store>(over shards: [PinnedShard<Store>], clock: inout ScanClock) throws -> KeyCensus {
        var walk = CensusWalk(prefix: [], over: shards)
        while try !walk.advance(bytesMax: 1, clock: &clock) {}
        return walk.census
    }
}

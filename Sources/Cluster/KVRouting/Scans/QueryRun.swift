import KVBase
import KVRequests
import KVShard
import KVStorage

/// Reads the pinned shards of a `ShardQuery`; a count takes many slices, between which other clients have their turn.
///
/// SENDABLE: one worker at a time uses it.
final class QueryRun: @unchecked Sendable {
    private(set) var clock: ScanClock
    private let query: ShardQuery
    private let shards: [PinnedShard<Tablet>]
    private var counting: CensusWalk<Tablet>?

    init(_ query: ShardQuery, over shards: [PinnedShard<Tablet>], clock: ScanClock) {
        (self.query, self.shards, self.clock) = (query, shards, clock)
    }

    /// Runs one slice; returns nil if another must follow.
    func advance() -> Result<ShardFindings, ServiceError>? {
        guard query.audience?.hasLeft != true else { return .failure(ReadInterest.ended) }
        do { return try read().map { .success($0) } } catch {
            return .failure(ServiceError(.corruption, "a tablet cannot be read: \(error)"))
        }
    }

    private func read() throws(ApplyError) -> ShardFindings? {
        var ids: [ShardID] { shards.map(\.shard).ordered() }
        if let scan = query.scan {
            return ShardFindings(ids, page: try ShardScan.page(scan, over: shards, clock: &clock))
        }
        if query.mayEstimate, counting == nil, KeyCensus.isCostly(over: shards) {
            return ShardFindings(ids, census: try KeyCensus(estimating: shards))
        }
        var walk = counting.take() ?? CensusWalk(prefix: query.censusPrefix ?? [], over: shards)
        guard try walk.advance(bytesMax: Limit.listingPartBytes.value, clock: &clock) else {
            counting = walk
            return nil
        }
        return ShardFindings(ids, census: query.censusPrefix == nil ? KeyCensus(total: walk.census.total) : walk.census)
    }
}

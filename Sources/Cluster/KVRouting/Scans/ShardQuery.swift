import KVBase
import KVRequests
import KVShard

/// Asks one node to scan or count the keys of some shards.
package struct ShardQuery: Sendable, Equatable {
    /// The page to read; nil to count the keys.
    var scan: ScanRequest?
    var consistency: Consistency
    /// The shards to read, in ascending order and without duplicates.
    var shards: [ShardID]
    /// If set, the keys with this prefix are counted separately for each database.
    ///
    /// If nil, the query asks for a single total.
    var censusPrefix: [UInt8]?
    /// Whether a node may estimate a count of all keys, if it has much data.
    var mayEstimate = false
    /// For each shard that the sender knows to be split, the slots that the sender expects the shard to have.
    var markedSlots: [ShardID: Range<Int>] = [:]

    /// The clients that wait for a count; it is not sent to other nodes.
    var audience: CountAudience?

    /// How long the query may continue to treat an expired key as live, in milliseconds.
    ///
    /// If a key expired longer ago, the query advances the group's logged time and runs again. Key counts allow a small
    /// delay, because they nearly always encounter a key that has just expired.
    var overdueMilliseconds: UInt64 { scan == nil ? 100 : 0 }

    /// Restricts the query to some of its shards.
    ///
    /// If `isShortened` is set, the row limit shrinks in proportion, plus a margin. That usually suffices, because
    /// hashing spreads keys evenly.
    func part(_ some: [ShardID], isShortened: Bool) -> ShardQuery {
        var part = ShardQuery(scan: scan, consistency: consistency, shards: some, censusPrefix: censusPrefix)
        (part.audience, part.mayEstimate) = (audience, mayEstimate)
        for shard in some { part.markedSlots[shard] = markedSlots[shard] }
        if isShortened { part.scan?.limit = min(limit, limit * some.count / shards.count * 5 / 4 + 32) }
        return part
    }

    /// How many rows a page may have.
    var limit: Int { min(max(scan?.limit ?? 1, 1), ScanRequest.limitMax) }

    /// Merges the results from disjoint sets of shards.
    ///
    /// Merging stops when the rows of a truncated result run out, because that result's next key is unknown.
    ///
    /// - Returns: the merged result, and whether merging stopped for that reason before the page was full.
    func merge(_ parts: [ShardFindings]) -> (findings: ShardFindings, isCutShort: Bool) {
        var merged = ShardFindings(shards, census: parts.reduce(into: KeyCensus()) { $0.add($1.census) })
        var rests = parts.map { $0.page.rows[...] }
        var bytes = 0
        while true {
            let isFull = merged.page.rows.count >= limit || bytes >= ScanRequest.pageBytesMax
            let isBlocked = zip(parts, rests).contains { $0.page.hasMore && $1.isEmpty }
            let next = nearest(rests)
            guard !isFull, !isBlocked, let next else {
                merged.page.hasMore = isBlocked || next != nil
                return (merged, isBlocked && !isFull)
            }
            let row = rests[next].removeFirst()
            bytes += row.pageBytes
            merged.page.rows.append(row)
        }
    }

    /// The index of the slice in `rests` whose first row is next in scan order; nil if all slices are empty.
    private func nearest(_ rests: [ArraySlice<ScanPage.Row>]) -> Int? {
        var best: (part: Int, key: [UInt8])?
        for (part, rest) in rests.enumerated() {
            guard let key = rest.first?.key else { continue }
            if let best, key.lexicographicallyPrecedes(best.key) == scan?.isReversed { continue }
            best = (part, key)
        }
        return best?.part
    }
}

package struct ShardFindings: Sendable, Equatable {
    /// The shards that were read, in ascending order; the caller must retry any missing shards.
    var shards: [ShardID]
    var census: KeyCensus
    var page: ScanPage

    init(_ shards: [ShardID], census: KeyCensus = KeyCensus(), page: ScanPage = ScanPage(rows: [], hasMore: false)) {
        self.shards = shards
        self.census = census
        self.page = page
    }
}

package import KVBase
import KVCollections
import KVEtcd
package import KVRequests
import KVStorage

// Range scans. They run on a worker, because every step may read from disk.

extension ScanRequest {
    /// The maximum total size of a page's keys and values in bytes, give or take one row.
    package static let pageBytesMax = 4 << 20
    /// The maximum number of rows in a page.
    package static let limitMax = 10_000

    /// The row keys to scan: `lower` is inclusive and `upper` exclusive.
    var rowBounds: (lower: [UInt8], upper: [UInt8]) {
        let lower = start.lexicographicallyPrecedes(prefix) ? prefix : start
        var upper = end.map { [TabletRows.userPrefix] + $0 } ?? [TabletRows.userEnd]
        let behindPrefix = ([TabletRows.userPrefix] + prefix).successorOfPrefix
        if behindPrefix.lexicographicallyPrecedes(upper) { upper = behindPrefix }
        return ([TabletRows.userPrefix] + lower, upper)
    }
}

extension ScanPage.Row {
    /// How much the row counts towards `ScanRequest.pageBytesMax`.
    package var pageBytes: Int { key.count + value.count + 32 }
}

extension [UInt8] {
    /// The smallest byte string that sorts after every string with this prefix.
    ///
    /// - Precondition: at least one byte is below 255. That holds for user row keys, which start with 1.
    var successorOfPrefix: [UInt8] {
        guard let end = KeyRange(prefix: self).end else { preconditionFailure("nothing is greater than all bytes") }
        return end
    }
}

extension StoredValue {
    /// The number of bytes that listing the value would read from a string's pages.
    fileprivate var listedPagedBytes: Int {
        guard kind.isPagedString, let header = try? StringHeader(bytes) else { return 0 }
        return header.length <= Limits.valueBytesMax ? header.length : 0
    }
}

extension PinnedShard {
    /// The bytes of a string, or only its length if it is too long to be listed; neither for a collection.
    fileprivate func listedValue(
        of key: UnsafeRawBufferPointer,
        _ stored: StoredValue
    ) throws(ApplyError) -> (bytes: [UInt8]?, omittedBytes: Int) {
        guard stored.kind.isPagedString else { return (stored.kind.type == .string ? Array(stored.bytes) : nil, 0) }
        return try listedValue(of: key, paged: KeyRow(stored))
    }

    /// The bytes of a string in pages, or only its length if it does not fit into a message between nodes.
    func listedValue(
        of key: UnsafeRawBufferPointer,
        paged row: KeyRow
    ) throws(ApplyError) -> (bytes: [UInt8]?, omittedBytes: Int) {
        do {
            let rows = ReadRows(reader, CommandContext(time: 0), memoryOnly: false)
            let contents = try StringContents(Bytes(key), row, on: rows)
            guard contents.length <= Limits.valueBytesMax else { return (nil, contents.length) }
            return (try contents.read(0..<contents.length), 0)
        } catch {
            throw ApplyError(error, in: shard)
        }
    }

    /// The row's expiry converted to wall-clock time; 0 if it never expires.
    func shownExpiry(of stored: StoredValue) -> UInt64 {
        stored.expiresAt == 0 ? 0 : max(stored.expiresAt, millisecondsAhead + 1) - millisecondsAhead
    }
}

/// The scanning node's clock, which may be ahead of the groups' logged times.
///
/// A key that has expired only by this clock is not hidden, because another replica might still show it. It is recorded
/// in `overdue`. The caller reads that key, which makes its group log the time, and scans again.
package struct ScanClock: Sendable {
    /// The node's current time in milliseconds since 1970; if it is 0, no key is considered overdue.
    package let now: UInt64
    /// For each shard, the first key found that has expired by `now` but not by the logged time.
    package private(set) var overdue: [ShardID: [UInt8]] = [:]

    package init(now: UInt64) { self.now = now }

    /// Whether a row is expired by its group's logged time, or belongs to an upload, which is not a key yet.
    mutating func hides<Store: RowStore>(
        _ stored: StoredValue,
        at userKey: UnsafeRawBufferPointer,
        of shard: PinnedShard<Store>
    ) -> Bool {
        guard stored.expiresAt != 0 || stored.kind.lastFieldExpiry != 0 else { return false }
        // Every upload has an expiry.
        if stored.isExpired(at: shard.loggedTime) || UploadedValue.isTemporary(userKey) { return true }
        if now > 0, stored.isExpired(at: now + shard.millisecondsAhead), overdue[shard.shard] == nil {
            overdue[shard.shard] = [UInt8](userKey)
        }
        return false
    }
}

/// Scans a key range across several shards, and merges the results.
package enum ShardScan {
    /// Reads a page, merging the shards' snapshots in key order.
    ///
    /// Runs on a worker thread. The request's limit is clamped to 1 … `ScanRequest.limitMax`. Keys that have expired
    /// according to the logged time are omitted. Keys that have expired only according to this node's clock are kept,
    /// and are recorded in `clock`.
    ///
    /// - Throws: if a row is damaged or a file cannot be read.
    package static func page<Store: RowStore>(
        _ request: ScanRequest,
        over shards: [PinnedShard<Store>],
        clock: inout ScanClock
    ) throws(ApplyError) -> ScanPage {
        let (lower, upper) = request.rowBounds
        var page = ScanPage(rows: [], hasMore: false)
        guard lower.lexicographicallyPrecedes(upper) else { return page }
        var walks = try shards.map { (shard) throws(ApplyError) in
            try ShardWalk(
                shard.reader,
                lower: lower,
                upper: upper,
                isReversed: request.isReversed,
                readsStrings: !request.keysOnly
            )
        }
        let limit = min(max(request.limit, 1), ScanRequest.limitMax)
        var bytes = 0
        var queue = WalkQueue(isReversed: request.isReversed)
        for position in walks.indices where walks[position].isInside {
            queue.insert(position, at: walks[position].userKey)
        }
        while let (position, userKey) = queue.popNearest() {
            let stored = try walks[position].row()
            if !clock.hides(stored, at: userKey, of: shards[position]) {
                // A string in pages may be several times as long as a page, so it does not join rows that it would overfill.
                let isFull = bytes + (request.keysOnly ? 0 : stored.listedPagedBytes) >= ScanRequest.pageBytesMax
                guard page.rows.isEmpty || (page.rows.count < limit && !isFull) else {
                    page.hasMore = true
                    break
                }
                let key = [UInt8](userKey)
                let (value, omittedBytes) =
                    request.keysOnly ? (nil, 0) : try shards[position].listedValue(of: userKey, stored)
                var row = ScanPage.Row(
                    key: key,
                    value: value ?? [],
                    version: stored.version,
                    expiresAt: shards[position].shownExpiry(of: stored),
                    type: stored.kind.type
                )
                row.omittedValueBytes = omittedBytes
                bytes += row.pageBytes
                page.rows.append(row)
            }
            try walks[position].step()
            if walks[position].isInside { queue.insert(position, at: walks[position].userKey) }
        }
        return page
    }

    /// Counts and hashes a shard's rows, including expired rows that are not swept yet.
    ///
    /// Replicas at the same applied index get the same digest. Runs on a worker thread.
    ///
    /// - Complexity: O(bytes).
    /// - Throws: if a row is damaged or a file cannot be read.
    package static func digest<Store: RowStore>(
        of shard: PinnedShard<Store>,
        group: GroupID
    ) throws(ApplyError) -> TabletDigest {
        var walk = try ShardWalk(shard.reader, readsStrings: true)
        var hash = ContentHash()
        var keys: UInt64 = 0
        while walk.isInside {
            let stored = try walk.row()
            hash.add(walk.userKey)
            hash.add(stored.version)
            hash.add(stored.expiresAt)
            hash.add(stored.bytes)
            if stored.kind.type != .string { hash.add(UInt64(stored.kind.type.rawValue)) }
            keys += 1
            try walk.step()
        }
        for (lower, upper) in [(TabletRows.userEnd, CollectionFormat.end), (EtcdRowFormat.prefix, EtcdRowFormat.end)]
        where lower != EtcdRowFormat.prefix || shard.mark.flags.contains(.holdsEtcd) {
            walk = try ShardWalk(shard.reader, lower: [lower], upper: [upper], readsStrings: true)
            while walk.isInside {
                hash.add(walk.rowKey)
                hash.add(walk.rowBytes)
                try walk.step()
            }
        }
        return TabletDigest(
            group: group,
            shard: shard.shard,
            appliedIndex: shard.mark.appliedIndex,
            keys: keys,
            hash: hash.value
        )
    }
}

/// Orders the walks of a scan by their current keys, with log₂ n comparisons for each row of n shards.
///
/// SAFETY: the keys are views of the walks' cursors, so a walk must not move while it is in the queue.
private struct WalkQueue {
    private let isReversed: Bool
    /// Sorted so that the walk with the scan's next row is last.
    private var heads: [(position: Int, key: UnsafeRawBufferPointer)] = []

    init(isReversed: Bool) { self.isReversed = isReversed }

    mutating func popNearest() -> (position: Int, key: UnsafeRawBufferPointer)? { heads.popLast() }

    mutating func insert(_ position: Int, at key: UnsafeRawBufferPointer) {
        // Keys from different shards are never equal, so "not before" means "after".
        let index = heads.partitionPoint { key.lexicographicallyPrecedes($0.key) == isReversed }
        heads.insert((position, key), at: index)
    }
}

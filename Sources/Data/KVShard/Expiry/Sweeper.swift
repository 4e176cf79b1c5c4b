import KVBase
import KVRequests
import KVStorage

/// Scans one tablet's expiry index, so that the leader can log the removal of expired rows.
///
/// There are two searches. The forward search starts at the time of the sweeper's first step, and follows the clock.
/// The backward search runs once, to find expired rows that the previous leader did not remove. It has its own budget
/// and starts with the latest times, because older index entries are mostly stale.
///
/// Every replica checks the row again when it applies a removal, so a key that was rewritten meanwhile is kept.
struct Sweeper: Sendable {
    /// The length of the backward search's first time window; each later window is four times as long.
    private static let firstPeriodMilliseconds: UInt64 = 500
    private static let retryMilliseconds: UInt64 = 10_000
    private static let lookAheadWorkMax = 256

    private enum Past {
        /// The backward search is in progress.
        ///
        /// When the current scan finishes, the search has covered all expiry times after the `end` timestamp.
        case searching(ExpiryScan?, end: UInt64, period: UInt64)
        /// The sweeper is building the missing expiry indexes, in order of table number.
        case indexing(after: UInt64)
        case done
    }

    let shard: ShardID
    let epoch: Epoch
    let tablet: Tablet
    /// The forward search has covered all expiry times up to this time.
    private(set) var sweptThrough: UInt64
    private var seenSequence: UInt64
    private var present: (scan: ExpiryScan, through: UInt64)?
    private var past: Past
    /// Whether a scan has missed rows, in which case the backward search must be repeated.
    private var hasGaps = false
    private var retryAt: UInt64 = 0
    /// The row keys of the hashes that have a purge in flight.
    ///
    /// A key stays in this set until `recheck` is called for its hash.
    private var purging: Set<[UInt8]> = []

    init(_ tablet: Tablet, shard: ShardID, epoch: Epoch, time: UInt64) {
        (self.tablet, self.shard, self.epoch) = (tablet, shard, epoch)
        (sweptThrough, seenSequence) = (time, tablet.lastSequence)
        past = .searching(nil, end: time, period: Self.firstPeriodMilliseconds)
    }

    /// Finds rows that expired since the last call, within the `work` budget.
    ///
    /// Returns true if the search has covered all expiry times up to `time`.
    mutating func advance(to time: UInt64, work: inout Int, into removals: inout Removals) -> Bool {
        while work > 0 {
            let query = ExpiryQuery(after: sweptThrough, through: time, seenSequence: seenSequence)
            var (scan, through) = present.take() ?? (ExpiryScan(tablet, query), time)
            guard run(&scan, time, &work, &removals) else {
                present = (scan, through)
                break
            }
            (sweptThrough, seenSequence) = (through, scan.sequence)
            if through == time { return true }
        }
        return false
    }

    /// Continues the backward search for rows that expired before this sweeper started, within the `work` budget.
    ///
    /// Returns true if there is currently nothing left to search.
    mutating func catchUp(at time: UInt64, work: inout Int, into removals: inout Removals) -> Bool {
        while work > 0 {
            switch past {
            case .searching(var scan?, let end, let period):
                past = .searching(run(&scan, time, &work, &removals) ? nil : scan, end: end, period: period)
            case .searching(nil, 0, _): past = .done
            case .searching(nil, let end, let period):
                let start = end - min(end, period)
                let scan = ExpiryScan(tablet, ExpiryQuery(after: start, through: end))
                past = .searching(scan, end: start, period: min(period, .max / 4) * 4)
            case .indexing(let number):
                if let next = tablet.indexExpiries(ofTableAfter: number) {
                    (past, work) = (.indexing(after: next), 0)
                } else {
                    (hasGaps, retryAt) = (false, time + Self.retryMilliseconds)
                    past = .searching(nil, end: time, period: Self.firstPeriodMilliseconds)
                }
            case .done:
                guard hasGaps, time >= retryAt else { return true }
                past = .indexing(after: 0)
            }
        }
        return false
    }

    /// Whether a short search proves that no further row expires up to `time`.
    func findsNothing(through time: UInt64) -> Bool {
        var scan = ExpiryScan(tablet, ExpiryQuery(after: sweptThrough, through: time, seenSequence: seenSequence))
        var (work, isFound) = (Self.lookAheadWorkMax, false)
        while work > 0, !isFound, !scan.isAtEnd { work -= scan.step { _, _ in isFound = true } }
        return scan.isAtEnd && !isFound && !scan.hasGaps
    }

    /// Checks whether a hash still has expired fields after a purge.
    ///
    /// A purge removes only a limited number of fields, and fails if its log entry is full.
    mutating func recheck(_ hash: Removals.Hash, at time: UInt64, into removals: inout Removals) {
        purging.remove(hash.rowKey)
        do throws(StorageError) {
            guard let row = try tablet.get(hash.rowKey) else { return }
            hash.rowKey.withUnsafeBytes { key in
                row.withUnsafeBytes { remove(key, $0, at: time, purgedVersion: hash.version, &removals) }
            }
        } catch { hasGaps = true }
    }

    /// Advances the scan within the work budget, and collects removals for the expired rows that it finds.
    ///
    /// Returns true if the scan is complete.
    private mutating func run(
        _ scan: inout ExpiryScan,
        _ time: UInt64,
        _ work: inout Int,
        _ removals: inout Removals
    ) -> Bool {
        while work > 0, !scan.isAtEnd {
            let before = removals.cost
            work -= scan.step { remove($0, $1, at: time, &removals) }
            work -= (removals.cost - before) / Removals.costPerWork
        }
        if scan.hasGaps { hasGaps = true }
        return scan.isAtEnd
    }

    private mutating func remove(
        _ rowKey: UnsafeRawBufferPointer,
        _ row: UnsafeRawBufferPointer,
        at time: UInt64,
        purgedVersion: UInt64? = nil,
        _ removals: inout Removals
    ) {
        guard rowKey.first == TabletRows.userPrefix else {
            // Charge extra for a session, because removing it also removes all its stored results.
            let extra = RecordRows.isSession(rowKey) ? row.count : 0
            return removals.add(extraCost: extra) { $0.appendSweep(record: Array(rowKey), shard: shard, epoch: epoch) }
        }
        guard let stored = try? StoredValue(row) else { return }
        let key = Array(UnsafeRawBufferPointer(rebasing: rowKey.dropFirst()))
        if stored.isExpired(at: time) {
            removals.add { $0.appendSweep(key, version: stored.version, shard: shard, epoch: epoch) }
        } else if stored.kind.hasExpiredFields(at: time), purging.insert(Array(rowKey)).inserted {
            let isStuck = purgedVersion == stored.version
            let count = stored.kind.isSpread && purgedVersion != nil && !isStuck ? Removals.purgesMax : 1
            let hash = Removals.Hash(
                shard: shard,
                epoch: epoch,
                rowKey: Array(rowKey),
                version: stored.version,
                isStuck: isStuck
            )
            removals.add(hash, extraCost: count * Removals.purgeCost) { entry in
                for _ in 0..<count { entry.appendPurge(key, shard: shard, epoch: epoch) }
            }
        }
    }
}

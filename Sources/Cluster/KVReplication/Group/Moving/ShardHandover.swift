import KVBase

/// The progress of shards that arrive from another group or leave for one, as one replica sees it.
struct ShardHandover {
    /// How long data is kept for a new owner that lags on this node; afterwards that replica needs a snapshot.
    private static let releaseWaitNanosecondsMax: UInt64 = 3_000_000_000

    /// Whether another group's tables are being linked into a new tablet.
    private(set) var isLinking = false
    /// Why the arriving shard cannot be adopted yet.
    private(set) var problem: String?
    /// When the pending adoption began to wait, in monotonic nanoseconds; zero if none is pending.
    private var adoptionWaitsSince: UInt64 = 0
    private var releaseWaitsSince: [ShardID: UInt64] = [:]
    /// The shard that the entry being applied names in its `ShardOrder`; nil for other entries.
    private var orderedShard: ShardID?
    /// The index of the last order about each shard, if it was applied since the start or the last snapshot.
    private var lastOrders: [ShardID: LogIndex] = [:]

    // MARK: Orders

    /// An entry is being applied; `shard` is nil if it holds requests instead of an order.
    mutating func beginEntry(orderAbout shard: ShardID?) { orderedShard = shard }

    /// Returns whether the entry was an order.
    mutating func entryApplied(at index: LogIndex) -> Bool {
        guard let shard = orderedShard.take() else { return false }
        lastOrders[shard] = index
        return true
    }

    /// An index at or after a shard's last `ShardOrder`; the result is stable until the next order.
    ///
    /// If no order was applied since the start or the last snapshot, `applied` is used.
    mutating func lastOrder(about shard: ShardID, applied: LogIndex) -> LogIndex {
        let index = lastOrders[shard] ?? applied
        lastOrders[shard] = index
        return index
    }

    mutating func snapshotInstalled() {
        adoptionWaitsSince = 0
        lastOrders = [:]
    }

    // MARK: Arriving shards

    mutating func adoptionAttempted(isDone: Bool, at now: UInt64) {
        if isDone {
            adoptionWaitsSince = 0
        } else if adoptionWaitsSince == 0 {
            adoptionWaitsSince = now
        }
    }

    func isAdoptionStalled(longerThan nanoseconds: UInt64, at now: UInt64) -> Bool {
        adoptionWaitsSince > 0 && now > adoptionWaitsSince + nanoseconds
    }

    mutating func beginLinking() { isLinking = true }

    mutating func linkingSucceeded() {
        isLinking = false
        problem = nil
    }

    /// Ends the linking; if `reason` is nil, `problem` keeps its value.
    mutating func linkingFailed(_ reason: String? = nil) {
        isLinking = false
        problem = reason ?? problem
    }

    mutating func abandonAdoption() {
        adoptionWaitsSince = 0
        problem = nil
    }

    // MARK: Leaving shards

    /// Whether a shard's data may be removed, given the progress of its new owner on this node.
    mutating func mayRelease(_ shard: ShardID, newOwner: ShardTaking, at now: UInt64) -> Bool {
        let since = releaseWaitsSince[shard] ?? now
        let mayRelease =
            switch newOwner {
            case .settled: true
            case .awaited: now >= since + Self.releaseWaitNanosecondsMax
            case .underWay: false
            }
        releaseWaitsSince[shard] = mayRelease ? nil : since
        return mayRelease
    }
}

import KVBase

/// Tracks one replica's progress in moving shards into and out of its group.
struct ShardHandover {
    /// How long to keep a shard's data if the new group's local replica has not adopted it yet.
    ///
    /// After that, the data is released and the lagging replica needs a snapshot.
    private static let releaseWaitNanosecondsMax: UInt64 = 3_000_000_000

    /// Whether the tables of a moving or splitting shard are being linked into a new tablet.
    private(set) var isLinking = false
    /// Why the arriving shard cannot be adopted yet.
    private(set) var problem: String?
    /// Whether a shard that resumes or arrives may still need its revision counter raised.
    ///
    /// A recovery raises the counters of the group's shards, but skips the shards that are moving at that time.
    var mayHaveMissedJump = false
    /// When the pending adoption began to wait, in monotonic nanoseconds; zero if none is pending.
    private var adoptionWaitsSince: UInt64 = 0
    private var releaseWaitsSince: [ShardID: UInt64] = [:]
    /// If the current entry is a `ShardOrder`, the shard that it affects; otherwise nil.
    private var orderedShard: ShardID?
    /// The log index of each shard's last `ShardOrder`; cleared by a restart or a snapshot.
    private var lastOrders: [ShardID: LogIndex] = [:]

    // MARK: Orders

    /// Called when applying an entry begins; `shard` is nil unless the entry is a `ShardOrder`.
    mutating func beginEntry(orderAbout shard: ShardID?) { orderedShard = shard }

    /// Records that the current entry has been applied, and returns whether it was a `ShardOrder`.
    mutating func entryApplied(at index: LogIndex) -> Bool {
        guard let shard = orderedShard.take() else { return false }
        (lastOrders[shard], releaseWaitsSince[shard]) = (index, nil)
        return true
    }

    /// Returns the log index of the shard's last `ShardOrder`.
    ///
    /// After a restart or a snapshot that index is unknown. The current applied index is then stored and returned as an
    /// upper bound.
    mutating func lastOrder(about shard: ShardID, applied: LogIndex) -> LogIndex {
        let index = lastOrders[shard] ?? applied
        lastOrders[shard] = index
        return index
    }

    mutating func snapshotInstalled() {
        adoptionWaitsSince = 0
        (lastOrders, releaseWaitsSince) = ([:], [:])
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

    /// Records that linking the arriving shard's files has failed.
    ///
    /// If no reason is given, the previously recorded `problem` is kept.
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
        releaseWaitsSince[shard] = since
        return mayRelease
    }
}

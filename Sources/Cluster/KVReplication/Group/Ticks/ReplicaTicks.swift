import KVBase

/// Counts how many ticks the Raft core received early, and how many ticks have passed without a commit.
struct ReplicaTicks {
    private static let idleTicksMin = 20

    /// How many ticks the Raft core has received early.
    ///
    /// The node delivers ticks in batches, and this count is subtracted from the next batch.
    private(set) var ahead = 0
    /// How many ticks this leader has had pending entries without committing any.
    private(set) var stalled = 0
    private var withoutCommit = 0
    private var lastCommit: LogIndex = 0

    /// Whether the commit index has been stable long enough to compare the replicas' states.
    var isIdle: Bool { withoutCommit >= Self.idleTicksMin }

    /// Returns how many ticks must still be delivered to the Raft core, and counts them as delivered.
    ///
    /// The argument `passed` is the number of ticks that have elapsed in the current batch.
    mutating func catchUp(to passed: Int) -> Int {
        let missing = max(passed - ahead, 0)
        ahead += missing
        return missing
    }

    /// Marks the `passed` ticks of the current batch as delivered, because the replica slept through them.
    mutating func skip(to passed: Int) { ahead = passed }

    /// Ends a batch of `count` ticks; returns how many of them the Raft core has not received yet.
    mutating func take(_ count: Int) -> Int {
        defer { ahead = 0 }
        return catchUp(to: count)
    }

    /// Records that `count` ticks have passed, and returns whether the commit index has changed since the last call.
    mutating func observe(commit: LogIndex, awaitsCommit: Bool, after count: Int) -> Bool {
        let hasChanged = commit != lastCommit
        lastCommit = commit
        withoutCommit = hasChanged ? 0 : withoutCommit + count
        stalled = hasChanged || !awaitsCommit ? 0 : stalled + count
        return hasChanged
    }
}

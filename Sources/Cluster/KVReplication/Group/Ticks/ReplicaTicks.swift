import KVBase

/// Counts a replica's ticks: those that its core took early, and those that passed without a commit.
struct ReplicaTicks {
    private static let idleTicksMin = 20

    /// How many of the node's next ticks the core has already taken.
    private(set) var ahead = 0
    /// For how many ticks nothing was committed although this leader has uncommitted entries.
    private(set) var stalled = 0
    private var withoutCommit = 0
    private var lastCommit: LogIndex = 0

    /// Whether the commit index has been unchanged for long enough to compare the replicas at it.
    var isIdle: Bool { withoutCommit >= Self.idleTicksMin }

    /// Returns how many ticks the core must take to have seen `passed` ticks since the node's last one.
    mutating func catchUp(to passed: Int) -> Int {
        let missing = max(passed - ahead, 0)
        ahead += missing
        return missing
    }

    /// The node takes `count` ticks; returns how many of them the core has not taken yet.
    mutating func take(_ count: Int) -> Int {
        defer { ahead = 0 }
        return catchUp(to: count)
    }

    /// Notes the commit index after `count` ticks; returns whether it changed.
    mutating func observe(commit: LogIndex, awaitsCommit: Bool, after count: Int) -> Bool {
        let hasChanged = commit != lastCommit
        lastCommit = commit
        withoutCommit = hasChanged ? 0 : withoutCommit + count
        stalled = hasChanged || !awaitsCommit ? 0 : stalled + count
        return hasChanged
    }
}

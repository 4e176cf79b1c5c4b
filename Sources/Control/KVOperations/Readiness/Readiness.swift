/// Tracks whether a node has caught up with its groups' leaders.
struct Readiness {
    /// How long a group may have no leader before this node counts as out of date.
    private static let leaderlessNanosecondsMax: UInt64 = 1_000_000_000

    /// Whether the last check found all committed entries applied in every group.
    private(set) var hasCaughtUp = false
    private(set) var isAsking = false
    /// Whether some group has had no leader for longer than an election takes.
    private(set) var isLongLeaderless = false
    private var leaderlessSince: UInt64?
    /// The sequence number of the current check, used to ignore the result of a check that began before `loseTouch` was
    /// called.
    private var question = 0

    /// Whether a new check is due.
    var isToAsk: Bool { !hasCaughtUp && !isAsking }

    /// Marks the node as out of date; returns whether it had caught up before.
    mutating func loseTouch() -> Bool {
        question += 1
        isAsking = false
        defer { hasCaughtUp = false }
        return hasCaughtUp
    }

    /// Records that a catch-up check has started, and returns a sequence number to pass to `answer(_:isLevel:)`.
    mutating func ask() -> Int {
        isAsking = true
        return question
    }

    /// Records the result of a check; `isLevel` means that every group caught up in time.
    mutating func answer(_ number: Int, isLevel: Bool) {
        guard number == question else { return }
        isAsking = false
        hasCaughtUp = isLevel
    }

    /// Records whether any group lacks a leader, and returns `isLongLeaderless`.
    mutating func note(isLeaderless: Bool, at now: UInt64) -> Bool {
        leaderlessSince = isLeaderless ? leaderlessSince ?? now : nil
        isLongLeaderless = now > (leaderlessSince ?? now) + Self.leaderlessNanosecondsMax
        return isLongLeaderless
    }
}

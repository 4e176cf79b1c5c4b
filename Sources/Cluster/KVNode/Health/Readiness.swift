/// Tracks whether a node has caught up with its groups' leaders.
struct Readiness {
    /// How long a group may have no leader before this node counts as out of date.
    private static let leaderlessNanosecondsMax: UInt64 = 1_000_000_000

    /// Whether every group has applied what was committed when it was last asked.
    private(set) var hasCaughtUp = false
    private(set) var isAsking = false
    /// Whether some group has had no leader for longer than an election takes.
    private(set) var isLongLeaderless = false
    private var leaderlessSince: UInt64?
    /// Numbers the questions, so that an answer from before the node lost touch is ignored.
    private var question = 0

    /// Whether the groups are to be asked now.
    var isToAsk: Bool { !hasCaughtUp && !isAsking }

    /// Marks the node as out of date; returns whether it had caught up before.
    mutating func loseTouch() -> Bool {
        question += 1
        isAsking = false
        defer { hasCaughtUp = false }
        return hasCaughtUp
    }

    /// Begins to ask; returns the number of the question.
    mutating func ask() -> Int {
        isAsking = true
        return question
    }

    /// Records whether every group applied in time what was committed when the question was asked.
    mutating func answer(_ number: Int, isLevel: Bool) {
        guard number == question else { return }
        isAsking = false
        hasCaughtUp = isLevel
    }

    /// Notes whether a group has no leader now; returns whether one has had none for long.
    mutating func note(isLeaderless: Bool, at now: UInt64) -> Bool {
        leaderlessSince = isLeaderless ? leaderlessSince ?? now : nil
        isLongLeaderless = now > (leaderlessSince ?? now) + Self.leaderlessNanosecondsMax
        return isLongLeaderless
    }
}

/// What a node knows of how near it is to its groups' leaders.
struct Readiness {
    /// For how long a group may have no leader before what this node knows is old.
    private static let leaderlessNanosecondsMax: UInt64 = 1_000_000_000

    /// Whether every group has applied what was committed when it was last asked.
    private(set) var hasCaughtUp = false
    /// Whether it is being asked.
    private(set) var isAsking = false
    private var leaderlessSince: UInt64?
    /// Which question is the present one: what a node heard before it lost touch answers none.
    private var question = 0

    /// Whether the groups are to be asked now.
    var isToAsk: Bool { !hasCaughtUp && !isAsking }

    /// Something was missed: what is known is old; returns whether that is news.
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

    /// Every group applied what was committed at that question, or one did not in time.
    mutating func answer(_ number: Int, isLevel: Bool) {
        guard number == question else { return }
        isAsking = false
        hasCaughtUp = isLevel
    }

    /// Notes whether a group has no leader now; returns whether one has had none for long.
    mutating func note(isLeaderless: Bool, at now: UInt64) -> Bool {
        guard isLeaderless else {
            leaderlessSince = nil
            return false
        }
        let since = leaderlessSince ?? now
        leaderlessSince = since
        return now > since + Self.leaderlessNanosecondsMax
    }
}

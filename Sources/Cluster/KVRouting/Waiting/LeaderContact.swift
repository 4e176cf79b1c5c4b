import KVBase

/// Distinguishes a brief election from a lasting loss of contact, after which waiting clients must use another node.
struct LeaderContact {
    /// The groups that have had no reachable leader for longer than an election takes.
    private(set) var lostGroups: Set<GroupID> = []
    /// Whether group 0 is in `lostGroups` and this node cannot reach a majority of the main site.
    private(set) var isInMinority = false
    /// Whether the node is in a minority partition, or has lost contact with the leaders of all data groups.
    private(set) var isCutOff = false
    private var leaderlessSince: [GroupID: UInt64] = [:]

    /// Records which groups have no reachable leader; `dataGroupCount` is the number of groups that own keys.
    mutating func note(
        leaderless: Set<GroupID>,
        dataGroupCount: @autoclosure () -> Int,
        reachesMajority: @autoclosure () -> Bool,
        now: UInt64,
        patienceNanoseconds: UInt64
    ) {
        guard !leaderless.isEmpty || !leaderlessSince.isEmpty else { return }
        leaderlessSince = Dictionary(uniqueKeysWithValues: leaderless.map { ($0, leaderlessSince[$0] ?? now) })
        lostGroups = Set(leaderlessSince.filter { now - $0.value >= patienceNanoseconds }.keys)
        isInMinority = lostGroups.contains(.controller) && !reachesMajority()
        isCutOff = isInMinority || lostGroups.subtracting([.controller]).count == dataGroupCount()
    }
}

/// Coverage counters for the `applications` workload; every event must occur in a large batch of seeds.
enum ApplicationCount: String, CaseIterable, Sendable {
    case transaction = "transactions over several slots"
    case program = "programs over several slots"
    case watchHeld = "watched keys that were unchanged"
    case watchBroken = "watched keys that had changed"
    case acrossGroups = "programs over several groups"
    case command = "other commands over several slots"
    case union = "unions compared with their sources"
    case cleared = "databases cleared"
    case longRound = "long rounds of the leader executor"
    case notified = "batches of keyspace notifications"
    case popped = "elements that blocked clients got"
    case moved = "elements that blocked clients moved"
    case timedOut = "waits whose time ran out"
    case withdrawn = "waits that were withdrawn"
    case excused = "waits with an unknown outcome"
}

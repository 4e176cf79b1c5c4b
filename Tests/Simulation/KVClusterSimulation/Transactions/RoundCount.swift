/// Coverage counters for transactions across groups; every event must occur in a large batch of seeds.
enum RoundCount: String, CaseIterable, Sendable {
    case committed = "rounds committed"
    case lateDecision = "decisions of closed rounds"
    case aborted = "shards unlocked without a decision"
    case resolved = "committed write sets that a leader asked for"
    case furtherLock = "further locks of a round in one shard"
    case lateLock = "locks of finished rounds"
    case parted = "write sets stored in parts"
    case coordinatorMoved = "moves of shard 0 between decisions"
    case rowsCompared = "comparisons of locked rows"
    case delayed = "steps delayed"
    case repeated = "steps repeated"
    case pairRead = "pairs of an MSET read by a job"
    case expired = "keys that expired while jobs extended them"
}

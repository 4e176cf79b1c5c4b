/// Coverage counters for the `changes` workload; every event must occur in a large batch of seeds.
enum ChangeCount: String, CaseIterable, Sendable {
    case event = "changes told"
    case superseded = "changes whose value was superseded"
    case flush = "flushes told"
    case progress = "pages that only moved the position"
    case dropped = "pages that a consumer lost"
    case failed = "queries that failed and were repeated"
    case compacted = "positions that were compacted"
    case off = "queries while the stream was off"
    case checked = "acknowledged writes that a consumer had to hear"
}

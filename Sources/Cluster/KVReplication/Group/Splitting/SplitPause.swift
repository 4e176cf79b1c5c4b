import KVBase

/// Decides when a leader may log writes without meeting a split.
///
/// A write behind a split would name the old shard and have no effect, while the writes joined to it would. A leader
/// therefore logs none from proposing a split until it is applied and the node's map has it. A new leader starts
/// paused, because its log may hold a predecessor's split.
struct SplitPause {
    /// The term in which writes may be logged; 0 during a pause.
    private var openTerm: Term = 0
    private var lastSplit: (index: LogIndex, term: Term) = (0, 0)

    func lasts(in term: Term) -> Bool { term != openTerm }

    mutating func splitProposed(at index: LogIndex, term: Term) { (openTerm, lastSplit) = (0, (index, term)) }

    func isSplitInFlight(in term: Term, applied: LogIndex) -> Bool {
        lastSplit.term == term && applied < lastSplit.index
    }

    mutating func end(in term: Term) { openTerm = term }
}

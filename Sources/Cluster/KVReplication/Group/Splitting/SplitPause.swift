import KVBase

/// Keeps a leader from logging writes while a split may be in progress.
///
/// A write that was logged after a split could still name the old shard. That write would have no effect, while the
/// writes joined to it would take effect. After proposing a split, a leader therefore logs no writes until the split is
/// applied and appears in the node's shard map.
///
/// A new leader starts paused, because its log may hold a split that an earlier leader proposed.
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

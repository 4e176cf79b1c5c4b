import KVBase

/// Keeps a leader from logging writes while a split may be in progress.
///
/// A write that was logged after a split could still name the old shard. That write would have no effect, while the
/// writes joined to it would take effect. After proposing a split, a leader therefore logs no writes until the split is
/// applied and appears in the node's shard map.
///
/// A new leader starts paused, because its log may hold a split that an earlier leader proposed.
struct SplitPause {
    private(set) var lasts = true
    private var lastSplitIndex: LogIndex = 0

    mutating func splitProposed(at index: LogIndex) { (lasts, lastSplitIndex) = (true, index) }

    func isSplitInFlight(applied: LogIndex) -> Bool { applied < lastSplitIndex }

    mutating func end() { lasts = false }
}

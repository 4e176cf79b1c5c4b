import DequeModule

/// Lets the reads that gather much memory, such as SORT_RO and SUNION, run one at a time on a node.
///
/// The other workers stay free for shorter reads.
///
/// SENDABLE: touched on the home scheduler only.
final class LargeReads: @unchecked Sendable {
    /// The first read is running, and the others wait.
    private var reads: Deque<() -> Void> = []

    /// Calls `start` when the reads before it have ended; `leave` must follow.
    func enter(_ start: @escaping () -> Void) {
        reads.append(start)
        if reads.count == 1 { start() }
    }

    func leave() {
        reads.removeFirst()
        reads.first?()
    }
}

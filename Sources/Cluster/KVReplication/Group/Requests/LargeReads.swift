import DequeModule

/// Runs a node's memory-intensive reads, such as SORT_RO and SUNION, one at a time.
///
/// The other workers stay free for shorter reads.
///
/// SENDABLE: touched on the home scheduler only.
final class LargeReads: @unchecked Sendable {
    /// The queue of large reads; only the first one is running.
    private var reads: Deque<() -> Void> = []

    /// Calls `start` once all earlier reads have ended; the caller must call `leave` when its read ends.
    func enter(_ start: @escaping () -> Void) {
        reads.append(start)
        if reads.count == 1 { start() }
    }

    func leave() {
        reads.removeFirst()
        reads.first?()
    }
}

import Synchronization

/// Lets the tablets of a node take turns at cleaning, one table per turn, with pauses in between; thread-safe.
///
/// Both halves of a split thus advance together, and each file that they share is freed soon after its first rewrite.
final class CleaningQueue: Sendable {
    /// Cleaning runs for one part in this many of the time.
    ///
    /// A busy machine stretches each rewrite, and with it the pause that follows.
    static let timeShare: UInt64 = 10
    /// Unused time counts for this long, so that several small tables fit between two calls of `Tablet.maintain`.
    private static let creditNanoseconds: UInt64 = 1_000_000_000

    private struct Member {
        weak var tablet: Tablet?
    }

    private struct State {
        var waiting: [Member] = []
        var holder = Member()
        var nextTurnNanoseconds: UInt64 = 0
    }

    private let state = Mutex(State())

    /// Adds a tablet, unless it already waits or has the turn.
    func join(_ tablet: Tablet) {
        state.withLock { state in
            guard state.holder.tablet !== tablet, !state.waiting.contains(where: { $0.tablet === tablet }) else {
                return
            }
            state.waiting.append(Member(tablet: tablet))
        }
    }

    /// If a turn is due, returns the tablet that has waited longest; that tablet must call `endTurn`.
    func beginTurn(now: UInt64) -> Tablet? {
        state.withLock { state in
            guard state.holder.tablet == nil, now >= state.nextTurnNanoseconds else { return nil }
            while !state.waiting.isEmpty {
                state.holder = state.waiting.removeFirst()
                if let tablet = state.holder.tablet { return tablet }
            }
            return nil
        }
    }

    /// Ends the current turn, whose work took the given monotonic time.
    func endTurn(work: Range<UInt64> = 0..<0) {
        state.withLock { state in
            state.holder = Member()
            let start = max(state.nextTurnNanoseconds, work.lowerBound - min(work.lowerBound, Self.creditNanoseconds))
            state.nextTurnNanoseconds = start + Self.timeShare * (work.upperBound - work.lowerBound)
        }
    }
}

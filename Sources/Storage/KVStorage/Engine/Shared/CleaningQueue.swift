import Synchronization

/// Lets a node's tablets take turns at cleaning, one table per turn, with pauses in between; thread-safe.
///
/// Cleaning rewrites a table to remove the other half's rows after a split. Taking turns makes both halves advance
/// together. A file that they share is thus freed soon after the first half has rewritten it.
final class CleaningQueue: Sendable {
    /// Cleaning runs for `1 / timeShare` of the time.
    ///
    /// On a busy machine each rewrite takes longer, so the pause that follows is longer too.
    static let timeShare: UInt64 = 10
    /// How much unused time is carried over as credit toward later turns.
    ///
    /// The credit lets several small tables be cleaned between two calls of `Tablet.maintain`.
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

    /// Adds a tablet to the queue, unless it is already queued or currently has the turn.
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

    /// Ends the current turn; `work` is the interval of monotonic time that the turn's work took, without pauses.
    func endTurn(work: Range<UInt64> = 0..<0) {
        state.withLock { state in
            state.holder = Member()
            let start = max(state.nextTurnNanoseconds, work.lowerBound - min(work.lowerBound, Self.creditNanoseconds))
            state.nextTurnNanoseconds = start + Self.timeShare * (work.upperBound - work.lowerBound)
        }
    }
}

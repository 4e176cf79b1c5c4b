import NIOCore
import Synchronization

/// Lets only a few DUMPs encode a large collection at a time, so that the others wait instead of running out of memory.
final class DumpTurns: Sendable {
    typealias Start = @Sendable (Turn) -> Void

    /// The next DUMP starts when this object is released.
    final class Turn: Sendable {
        private let turns: DumpTurns

        fileprivate init(of turns: DumpTurns) { self.turns = turns }

        deinit { turns.passOn() }
    }

    /// Counts a complete payload as unsent until this object is released.
    final class UnsentPayload: Sendable {
        private let turns: DumpTurns

        init(of turns: DumpTurns) {
            self.turns = turns
            turns.state.withLock { $0.unsentCount += 1 }
        }

        deinit { turns.state.withLock { $0.unsentCount -= 1 } }
    }

    private struct State {
        var unsentCount = 0
        /// With two turns, one huge collection does not hold up all others.
        var freeCount = 2
        /// Each connection has at most one DUMP here.
        var waiting = CircularBuffer<Start>()
    }

    private let state = Mutex(State())

    var hasUnsentPayloads: Bool { state.withLock { $0.unsentCount > 0 } }

    /// Calls `start` on any thread, in the order of the calls.
    func take(_ start: @escaping Start) {
        let isFree = state.withLock { state in
            guard state.freeCount > 0 else {
                state.waiting.append(start)
                return false
            }
            state.freeCount -= 1
            return true
        }
        if isFree { start(Turn(of: self)) }
    }

    private func passOn() {
        let next = state.withLock { state -> Start? in
            if state.waiting.isEmpty { state.freeCount += 1 }
            return state.waiting.popFirst()
        }
        next?(Turn(of: self))
    }
}

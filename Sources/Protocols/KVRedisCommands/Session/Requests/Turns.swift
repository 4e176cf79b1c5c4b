import NIOCore
import Synchronization

/// Lets commands that need much memory run a few at a time, in the order of their arrival.
final class Turns: Sendable {
    typealias Start = @Sendable (Turn) -> Void

    /// The commands that wait get the turn's room when this object is released.
    final class Turn: Sendable {
        private let turns: Turns
        private let weight: Int

        fileprivate init(of turns: Turns, weight: Int) { (self.turns, self.weight) = (turns, weight) }

        deinit { turns.advance { $0.room += weight } }
    }

    private struct State {
        var room: Int
        /// Each connection has at most one command here.
        var waiting = CircularBuffer<(weight: Int, start: Start)>()

        mutating func takeAdmitted() -> [(weight: Int, start: Start)] {
            var admitted: [(weight: Int, start: Start)] = []
            while let next = waiting.first, next.weight <= room {
                room -= next.weight
                admitted.append(waiting.removeFirst())
            }
            return admitted
        }
    }

    private let weightMax: Int
    private let state: Mutex<State>

    /// The running commands weigh at most `weightMax` together; a heavier one runs alone.
    init(weightMax: Int) {
        self.weightMax = weightMax
        state = Mutex(State(room: weightMax))
    }

    /// Calls `start` on any thread, in the order of the calls.
    func take(weight: Int = 1, _ start: @escaping Start) {
        advance { $0.waiting.append((min(weight, weightMax), start)) }
    }

    private func advance(after change: (inout State) -> Void) {
        let admitted = state.withLock { state in
            change(&state)
            return state.takeAdmitted()
        }
        for (weight, start) in admitted { start(Turn(of: self, weight: weight)) }
    }
}

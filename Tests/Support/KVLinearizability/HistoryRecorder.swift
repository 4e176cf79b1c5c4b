import Synchronization

/// Collects the operations of concurrent clients into one history; thread-safe.
///
/// Its clock is an event counter. Call `begin` before sending a request and `complete` after its reply, so that the
/// recorded interval contains the real one.
package final class HistoryRecorder<Call: Hashable & Sendable, Result: Sendable>: Sendable {
    private struct State {
        var clock: UInt64 = 0
        var operations: [HistoryOperation<Call, Result>] = []
    }

    private let state = Mutex(State())

    package init() {}

    /// Records the start of a call, and returns the number to pass to `complete` or `fail`.
    package func begin(process: Int, key: String, call: Call) -> Int {
        state.withLock { state in
            state.clock += 1
            state.operations.append(
                HistoryOperation(process: process, key: key, call: call, invokedAt: state.clock, outcome: .unknown)
            )
            return state.operations.count - 1
        }
    }

    package func complete(_ number: Int, _ result: Result) {
        state.withLock { state in
            state.clock += 1
            state.operations[number].outcome = .completed(at: state.clock, result)
        }
    }

    /// Notes that operation `number` certainly did not take effect.
    package func fail(_ number: Int) {
        state.withLock { $0.operations[number].outcome = .failed }
    }

    /// All operations so far; unfinished ones have an unknown outcome.
    package var operations: [HistoryOperation<Call, Result>] {
        state.withLock { $0.operations }
    }
}

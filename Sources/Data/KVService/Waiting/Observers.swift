import KVBase
import Synchronization

/// A set of callbacks that are called when some rarely changing state changes.
///
/// Thread-safe. A callback runs on the thread that made the change, and may run once more after its removal.
package final class Observers: Sendable {
    private struct State {
        var callbacks: [UInt64: @Sendable () -> Void] = [:]
        var lastID: UInt64 = 0
    }

    private let state = Mutex(State())

    @discardableResult
    package func add(_ callback: @escaping @Sendable () -> Void) -> UInt64 {
        state.withLock { state in
            state.lastID += 1
            state.callbacks[state.lastID] = callback
            return state.lastID
        }
    }

    /// Replaces a callback, unless it was removed.
    package func replace(_ id: UInt64, with callback: @escaping @Sendable () -> Void) {
        state.withLock { if $0.callbacks[id] != nil { $0.callbacks[id] = callback } }
    }

    package func remove(_ id: UInt64) { _ = state.withLock { $0.callbacks.removeValue(forKey: id) } }

    func notify() {
        for (_, callback) in state.withLock({ $0.callbacks }).ordered(by: { $0.key < $1.key }) { callback() }
    }
}

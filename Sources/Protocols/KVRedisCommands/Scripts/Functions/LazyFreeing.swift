import Dispatch
import Synchronization

/// Frees libraries and Lua states in the background for FUNCTION FLUSH ASYNC.
///
/// Closing a Lua state visits all its objects, which would block the event loop.
final class LazyFreeing: Sendable {
    private let queue = DispatchQueue(label: "lazy-freeing")
    private let objects = Mutex<[any Sendable]>([])
    private let freed = Atomic(0)

    /// The number of objects freed since startup or the last CONFIG RESETSTAT.
    var freedCount: Int { freed.load(ordering: .relaxed) }

    func resetCount() { freed.store(0, ordering: .relaxed) }

    /// Calls `take`, and frees the returned objects on a background queue.
    ///
    /// The objects are passed through a closure so that the caller cannot end up holding the last reference to them.
    func free(_ take: () -> [any Sendable]) {
        keep(take())
        queue.async { [self] in
            let count = objects.withLock { exchange(&$0, with: []) }.count
            freed.add(count, ordering: .relaxed)
        }
    }

    private func keep(_ garbage: [any Sendable]) { objects.withLock { $0 += garbage } }
}

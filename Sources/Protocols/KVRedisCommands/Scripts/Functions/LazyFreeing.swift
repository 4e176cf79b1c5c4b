import Dispatch
import Synchronization

/// Frees the libraries and Lua states of FUNCTION FLUSH ASYNC off the event loop; closing a state visits all its
/// objects.
final class LazyFreeing: Sendable {
    private let queue = DispatchQueue(label: "lazy-freeing")
    private let objects = Mutex<[any Sendable]>([])
    private let freed = Atomic(0)

    /// Since the start, or since CONFIG RESETSTAT.
    var freedCount: Int { freed.load(ordering: .relaxed) }

    func resetCount() { freed.store(0, ordering: .relaxed) }

    /// Takes a closure, so that the caller holds no reference that could be the last one.
    func free(_ take: () -> [any Sendable]) {
        keep(take())
        queue.async { [self] in
            let count = objects.withLock { exchange(&$0, with: []) }.count
            freed.add(count, ordering: .relaxed)
        }
    }

    private func keep(_ garbage: [any Sendable]) { objects.withLock { $0 += garbage } }
}

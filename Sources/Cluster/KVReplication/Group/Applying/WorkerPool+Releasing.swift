import KVEnvironment
import Synchronization

extension WorkerPool {
    /// Releases `value` on a worker, because freeing many buffers or large ones would hold up the home scheduler.
    ///
    /// The worker starts after the current job of `home`, by which time the caller must have dropped its references.
    func release(_ value: any Sendable, after home: any Scheduler) {
        let holder = Holder(value)
        home.execute { self.submit { holder.value.withLock { $0 = nil } } }
    }
}

/// Lets the worker drop the value, no matter which thread is the last to release the closures.
private final class Holder: Sendable {
    let value: Mutex<(any Sendable)?>

    init(_ value: any Sendable) { self.value = Mutex(value) }
}

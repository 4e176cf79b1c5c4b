import Glibc

/// A pthread mutex that supports condition variables, allocated at a fixed address as pthread requires.
///
/// `Synchronization.Mutex` has no condition variables, and is slow under contention.
// SENDABLE: pthread objects are thread-safe.
package final class BlockingGate: @unchecked Sendable {
    private let mutex: UnsafeMutablePointer<pthread_mutex_t>

    package init() {
        mutex = .allocate(capacity: 1)
        mutex.initialize(to: pthread_mutex_t())
        let result = pthread_mutex_init(mutex, nil)
        precondition(result == 0, "cannot make a mutex: error \(result)")
    }

    deinit {
        pthread_mutex_destroy(mutex)
        mutex.deallocate()
    }

    @inline(__always)
    package func lock() {
        let result = pthread_mutex_lock(mutex)
        precondition(result == 0, "cannot lock: error \(result)")
    }

    @inline(__always)
    package func unlock() {
        let result = pthread_mutex_unlock(mutex)
        precondition(result == 0, "cannot unlock: error \(result)")
    }

    /// Releases the gate while waiting for `condition`; spurious wake-ups are possible.
    package func wait(for condition: BlockingCondition) {
        let result = pthread_cond_wait(condition.pointer, mutex)
        precondition(result == 0, "cannot wait: error \(result)")
    }

    /// Lets other threads run.
    package static func yield() { sched_yield() }
}

/// A pthread condition variable, allocated at a fixed address as pthread requires.
// SENDABLE: pthread objects are thread-safe.
package final class BlockingCondition: @unchecked Sendable {
    fileprivate let pointer: UnsafeMutablePointer<pthread_cond_t>

    package init() {
        pointer = .allocate(capacity: 1)
        pointer.initialize(to: pthread_cond_t())
        let result = pthread_cond_init(pointer, nil)
        precondition(result == 0, "cannot make a condition: error \(result)")
    }

    deinit {
        pthread_cond_destroy(pointer)
        pointer.deallocate()
    }

    package func signal() { pthread_cond_signal(pointer) }

    package func broadcast() { pthread_cond_broadcast(pointer) }
}

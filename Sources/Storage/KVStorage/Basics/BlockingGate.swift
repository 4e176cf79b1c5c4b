import Glibc

/// A mutex and a condition for "there is room", at one fixed place in memory, which pthread demands.
///
/// `Synchronization.Mutex` has no condition and is slow where threads contend for it.
// SENDABLE: pthread's own objects are for any thread.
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

    /// Waits for a signal of `condition`, with the gate let go meanwhile.
    ///
    /// Wakes without cause too.
    package func wait(for condition: BlockingCondition) {
        let result = pthread_cond_wait(condition.pointer, mutex)
        precondition(result == 0, "cannot wait: error \(result)")
    }

    /// Lets other threads run.
    package static func yield() { sched_yield() }
}

/// A pthread condition at one fixed place in memory.
// SENDABLE: as `BlockingGate`.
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

import Foundation
import KVPosix
import Synchronization
import Testing

/// Checks that ThreadSanitizer reports a real race, but not accesses that a `Mutex` guards.
///
/// `scripts/sanitize thread` runs both tests by name. See Tests/Sanitize/CMutexEvents.
struct SanitizerControlTests {
    // SENDABLE: the tests either race on it deliberately, or guard it with an external Mutex.
    private final class Counter: @unchecked Sendable {
        var value = 0
    }

    private func onTwoThreads(_ body: @escaping @Sendable () -> Void) {
        let pool = ThreadWorkerPool(name: "race", count: 2)
        let started = Atomic<Int>(0)
        for _ in 0..<2 {
            pool.submit {
                // Wait until both threads have started, so that they overlap.
                started.add(1, ordering: .relaxed)
                while started.load(ordering: .relaxed) < 2 {}
                body()
                // Wait until both threads are done. Returning to the pool takes locks, which would order this thread's
                // access before the slower thread's and hide the race.
                started.add(1, ordering: .relaxed)
                while started.load(ordering: .relaxed) < 4 {}
            }
        }
        pool.stop()
    }

    @Test func `what a contended Mutex orders is no race`() {
        let counter = Counter()
        let mutex = Mutex(())
        onTwoThreads {
            for _ in 0..<20_000 { mutex.withLock { _ in counter.value += 1 } }
        }
        #expect(counter.value == 40_000)
    }

    @Test(
        .enabled(
            if: ProcessInfo.processInfo.environment["KV_SANITIZE_CONTROL"] != nil,
            "a planted fault, which scripts/sanitize runs"
        )
    )
    func `a planted race, which ThreadSanitizer must tell`() {
        let counter = Counter()
        // The runtime's own locks can hide the race in one round.
        for _ in 0..<20 { onTwoThreads { counter.value &+= 1 } }
        #expect(counter.value > 0)
    }
}

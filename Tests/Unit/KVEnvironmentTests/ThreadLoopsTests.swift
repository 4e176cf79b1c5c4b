import Dispatch
import KVPosix
import Synchronization
import Testing

struct ThreadLoopsTests {
    /// Deliberately has no lock, so that ThreadSanitizer reports a race if rounds overlap.
    // SENDABLE: each loop touches its own counter, and the caller reads between rounds.
    private final class Counter: @unchecked Sendable {
        var value = 0
    }

    @Test func `each job of a round runs once, and has ended when the round returns`() {
        let loops = ThreadLoops(name: "test", count: 4)
        defer { loops.stop() }
        let counters = (0..<4).map { _ in Counter() }
        var expected = [0, 0, 0, 0]
        for round in 0..<2_000 {
            let chosen = (0..<4).filter { round >> $0 & 1 == 1 }
            loops.run(chosen) { loop, _ in counters[loop].value += 1 }
            for loop in chosen { expected[loop] += 1 }
            guard counters.map(\.value) == expected else { break }
        }
        #expect(counters.map(\.value) == [1_000, 1_000, 1_000, 1_000])
    }

    @Test func `the jobs of two loops run side by side`() {
        let loops = ThreadLoops(name: "test", count: 2)
        defer { loops.stop() }
        let hasBegun = DispatchSemaphore(value: 0)
        let runners = Mutex<[Int: Int]>([:])
        loops.run([0, 1]) { loop, runner in
            if loop == 0 { _ = hasBegun.wait(timeout: .now() + 60) } else { hasBegun.signal() }
            runners.withLock { $0[loop] = runner }
        }
        #expect(runners.withLock { $0 } == [0: 0, 1: 1])
    }
}

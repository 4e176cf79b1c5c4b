import Foundation
import Synchronization
import Testing

@testable import KVPosix

struct ThreadLimitTests {
    @Test func `a pool that cannot grow gives its new threads back, and keeps working`() {
        let live = Atomic(0)
        let done = Atomic(0)
        let pool = ThreadWorkerPool(name: "pool", count: 2, niceness: 0) { name, body in
            guard live.load(ordering: .relaxed) < 5 else { return nil }
            live.add(1, ordering: .relaxed)
            return startThreadIfPossible(name) {
                body()
                live.subtract(1, ordering: .relaxed)
            }
        }
        #expect(!pool.resize(to: 6))
        let afterRefusal = live.load(ordering: .relaxed)
        #expect(pool.resize(to: 5))
        let afterGrowth = live.load(ordering: .relaxed)
        for _ in 0..<100 { pool.submit { done.add(1, ordering: .relaxed) } }
        pool.stop()
        let counts: [Int] = [afterRefusal, afterGrowth, live.load(ordering: .relaxed), done.load(ordering: .relaxed)]
        #expect(counts == [2, 5, 0, 100])
    }
}

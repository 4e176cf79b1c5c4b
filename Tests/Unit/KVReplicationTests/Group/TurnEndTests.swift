import KVEnvironment
import Testing

@testable import KVReplication

struct TurnEndTests {
    /// An event loop that polls its sockets only when it has no jobs.
    // SENDABLE: the test uses this scheduler from a single thread.
    private final class Loop: Scheduler, @unchecked Sendable {
        private final class Timer: ScheduledJob {
            func cancel() {}
        }

        private var jobs: [@Sendable () -> Void] = []
        private var timers: [@Sendable () -> Void] = []
        var isCurrent: Bool { true }

        func execute(_ job: @escaping @Sendable () -> Void) { jobs.append(job) }

        func schedule(
            afterNanoseconds nanoseconds: UInt64,
            _ job: @escaping @Sendable () -> Void
        ) -> any ScheduledJob {
            timers.append(job)
            return Timer()
        }

        /// Runs jobs until none is left; returns how many there were.
        func turn() -> Int {
            jobs += timers
            timers = []
            var count = 0
            while !jobs.isEmpty {
                jobs.removeFirst()()
                count += 1
            }
            return count
        }
    }

    @Test func `work that goes on for many turns lets the loop poll its sockets`() {
        let loop = Loop()
        let end = TurnEnd(loop)
        var left = 100
        end.onEnd {
            left -= 1
            if left > 0 { end.ask() }
        }
        end.ask()
        end.ask()
        while left > 0 {
            let turns = loop.turn()
            #expect(turns > 0 && turns <= TurnEnd.successiveMax)
        }
        #expect(loop.turn() == 0)
    }

    @Test func `what was asked for ends with the job`() {
        let loop = Loop()
        let end = TurnEnd(loop)
        var ran = 0
        end.onEnd { ran += 1 }
        end.ask()
        end.stop()
        #expect(loop.turn() == 1)
        #expect(ran == 0)
    }
}

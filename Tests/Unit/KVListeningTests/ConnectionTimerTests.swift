import NIOCore
import NIOEmbedded
import NIOPosix
import Testing

@testable import KVListening

struct ConnectionTimerTests {
    @Test(arguments: [TimeAmount.zero, .nanoseconds(31), .milliseconds(50), .seconds(10), .hours(24)])
    func `timers of one length end in few batches, never early and hardly late`(_ time: TimeAmount) {
        var ends: Set<NIODeadline> = []
        for step in Int64(0)..<10_000 {
            let now = NIODeadline.uptimeNanoseconds(123_456_789) + .nanoseconds(time.nanoseconds / 10_000 * step)
            let end = ConnectionTimer.end(of: time, from: now)
            #expect((0...time.nanoseconds / 32).contains((end - (now + time)).nanoseconds))
            ends.insert(end)
        }
        #expect(ends.count <= 65)
    }

    @Test func `the longest timeout does not overflow`() {
        let now = NIODeadline.uptimeNanoseconds(123_456_789)
        #expect(ConnectionTimer.end(of: .nanoseconds(.max), from: now) > now + .hours(1_000_000))
    }

    @Test func `timers fire in order, unless they were cancelled before or by another timer`() async throws {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let fired = try await loop.flatSubmit {
            let done = loop.makePromise(of: [Int].self)
            var (fired, timers): ([Int], [ConnectionTimer]) = ([], [])
            for number in 0..<900 {
                let timer = ConnectionTimer(on: loop, in: .milliseconds(50)) {
                    fired.append(number)
                    timers[number + 1].cancel()
                }
                if number % 3 == 2 { timer.cancel() }
                timers.append(timer)
            }
            ConnectionTimer(on: loop, in: .milliseconds(50)) { done.succeed(fired) }
            return done.futureResult
        }.get()
        #expect(fired == Array(stride(from: 0, to: 900, by: 3)))
    }

    @Test func `a timer follows the clock of an embedded loop`() {
        let loop = EmbeddedEventLoop()
        var hasFired = false
        ConnectionTimer(on: loop, in: .seconds(10)) { hasFired = true }
        loop.advanceTime(by: .seconds(10) - .nanoseconds(1))
        #expect(!hasFired)
        loop.advanceTime(by: .nanoseconds(1))
        #expect(hasFired)
    }
}

import KVReplication
import Testing

@Suite struct `the time that a group logs` {
    private static let millisecond: UInt64 = 1_000_000
    private static let start: UInt64 = 1_700_000_000_000

    /// Logs an entry every `step` milliseconds while real time passes; returns the times.
    private func log(_ clock: inout LogClock, real: UInt64, for duration: UInt64, every step: UInt64) -> [UInt64] {
        stride(from: 0, to: duration, by: Int(step)).map { passed in
            let now = (1_000 + passed) * Self.millisecond
            let time = clock.time(at: now, real: real + passed)
            clock.note(time, at: now)
            return time
        }
    }

    @Test func `it is real time`() {
        var clock = LogClock()
        let times = log(&clock, real: Self.start, for: 10_000, every: 7)
        #expect(times == stride(from: 0, to: 10_000, by: 7).map { Self.start + $0 })
    }

    @Test(arguments: [1, 7, 1_000] as [UInt64])
    func `ahead of real time it goes on a hundredth slower, however often it is asked`(step: UInt64) throws {
        var clock = LogClock()
        let ahead = Self.start + 315_360_000_000
        clock.note(ahead, at: 1_000 * Self.millisecond)
        let times = log(&clock, real: Self.start, for: 100_001, every: step)
        #expect(times == times.sorted())
        let last = try #require(times.last)
        #expect((98_900...99_100).contains(last - ahead + (100_000 - (100_000 / step) * step)))
    }

    @Test func `real time catches up, and is what counts from then on`() {
        var clock = LogClock()
        clock.note(Self.start + 1_000, at: 1_000 * Self.millisecond)
        let times = log(&clock, real: Self.start, for: 200_000, every: 100)
        #expect(times == times.sorted())
        #expect(times.last == Self.start + 199_900)
    }

    @Test func `it never goes back, even if real time does`() {
        var clock = LogClock()
        clock.note(Self.start, at: 0)
        #expect(clock.time(at: 0, real: Self.start - 3_600_000) == Self.start)
        #expect(clock.time(at: 5_000 * Self.millisecond, real: Self.start - 3_595_000) == Self.start + 4_950)
    }

    @Test func `a follower goes by what its leader logs, even if its monotonic clock is fast`() {
        var clock = LogClock()
        let ahead = Self.start + 86_400_000
        for second: UInt64 in 0...1_000 { clock.note(ahead + second * 990, at: second * 1_100 * Self.millisecond) }
        let time = clock.time(at: 1_100_000 * Self.millisecond, real: Self.start)
        #expect((990_000...991_100).contains(time - ahead))
    }
}

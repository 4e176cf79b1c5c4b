/// Decides the time that a group's next entry carries: real time, but never less than what was logged.
///
/// Logged time may be ahead of real time, since an earlier leader's clock was. It then goes on by the monotonic clock, a hundredth slower than real
/// time until that has caught up. So new keys live nearly as long as they are to, however far logged time is ahead.
package struct LogClock: Sendable {
    /// The highest time that was logged, in milliseconds since 1970.
    private var logged: UInt64 = 0
    /// From what time on, and since when on the monotonic clock, it goes on by itself.
    private var start: UInt64 = 0
    private var startedAt: UInt64 = 0

    private static let slowdownDivisor: UInt64 = 100
    /// How far its own course may be ahead of what other leaders log: monotonic clocks differ a little.
    private static let leadMillisecondsMax: UInt64 = 1_000

    /// A clock of a group that logged nothing.
    package init() {}

    /// An entry with this time is in the log, or will be; it was learnt `now`, in monotonic nanoseconds.
    package mutating func note(_ time: UInt64, at now: UInt64) {
        guard time > logged else { return }
        logged = time
        let own = ownCourse(at: now)
        // A leader's own entries do not begin its course anew: that would round the slowness away.
        guard time > own || own - time > Self.leadMillisecondsMax else { return }
        start = time
        startedAt = now
    }

    /// The time of an entry that is logged `now`, if real time is `real`; never less than what was noted.
    package func time(at now: UInt64, real: UInt64) -> UInt64 { max(logged, ownCourse(at: now), real) }

    private func ownCourse(at now: UInt64) -> UInt64 {
        let passed = (now - min(now, startedAt)) / 1_000_000
        return start + passed - passed / Self.slowdownDivisor
    }
}

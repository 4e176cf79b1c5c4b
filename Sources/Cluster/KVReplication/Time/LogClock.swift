/// Chooses the timestamp of a group's next entry: real time, but never less than the last logged time.
///
/// A former leader with a fast clock may have logged a time in the future. Timestamps then advance 1% slower than the
/// monotonic clock until real time catches up, so new keys still expire after nearly the right duration.
package struct LogClock: Sendable {
    /// The highest time that was logged, in milliseconds since 1970.
    private var logged: UInt64 = 0
    /// The base for extrapolating the logged time: a logged timestamp, and the monotonic time at which it was seen.
    private var start: UInt64 = 0
    private var startedAt: UInt64 = 0

    private static let slowdownDivisor: UInt64 = 100
    /// How far the extrapolated time may be ahead of a new entry's timestamp before the extrapolation restarts.
    ///
    /// The limit is needed because the nodes' monotonic clocks drift apart.
    private static let leadMillisecondsMax: UInt64 = 1_000

    package init() {}

    /// Records the timestamp of a log entry.
    ///
    /// `now` is the current monotonic time, in nanoseconds.
    package mutating func note(_ time: UInt64, at now: UInt64) {
        guard time > logged else { return }
        logged = time
        let own = ownCourse(at: now)
        // Do not restart the extrapolation for a leader's own entries. Each restart rounds the time, which would cancel
        // the 1% slowdown that lets real time catch up.
        guard time > own || own - time > Self.leadMillisecondsMax else { return }
        start = time
        startedAt = now
    }

    /// The time for an entry logged at `now`, given the real time; never less than any recorded time.
    package func time(at now: UInt64, real: UInt64) -> UInt64 { max(logged, ownCourse(at: now), real) }

    private func ownCourse(at now: UInt64) -> UInt64 {
        let passed = (now - min(now, startedAt)) / 1_000_000
        return start + passed - passed / Self.slowdownDivisor
    }
}

import Foundation

/// Polls for a condition that another process brings about.
enum Poll {
    private static let pauseMin = Duration.milliseconds(10)

    /// Polls until `condition` holds; returns false after `seconds`.
    ///
    /// A poll may start kvctl or read all metrics. The pause grows with that cost, to leave the CPU to the nodes.
    static func until(_ seconds: Double, _ condition: () throws -> Bool) rethrows -> Bool {
        try poll(seconds, pauseMax: .milliseconds(250), condition)
    }

    /// Polls with the shortest pause, for a condition that produces the test's load or samples a peak.
    static func eagerly(_ seconds: Double, _ condition: () throws -> Bool) rethrows -> Bool {
        try poll(seconds, pauseMax: pauseMin, condition)
    }

    private static func poll(_ seconds: Double, pauseMax: Duration, _ condition: () throws -> Bool) rethrows -> Bool {
        let deadline = ContinuousClock.now + .seconds(seconds)
        while true {
            let started = ContinuousClock.now
            if try condition() { return true }
            guard ContinuousClock.now < deadline else { return false }
            let pause = min(max(started.duration(to: .now) * 2, pauseMin), pauseMax)
            usleep(useconds_t(pause / Duration.microseconds(1)))
        }
    }

    /// Repeats `attempt` until its result is accepted or `seconds` have passed, and returns the last result.
    static func result<Value>(
        _ seconds: Double,
        of attempt: () throws -> Value,
        until isAccepted: (Value) throws -> Bool
    ) rethrows -> Value {
        var last = try attempt()
        _ = try until(seconds) {
            if try isAccepted(last) { return true }
            last = try attempt()
            return false
        }
        return last
    }
}

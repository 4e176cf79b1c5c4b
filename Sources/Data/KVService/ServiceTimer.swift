/// A protocol server's clock and timer, in milliseconds.
package struct ServiceTimer: Sendable {
    package var now: @Sendable () -> UInt64
    package var after: @Sendable (_ delay: UInt64, _ body: @escaping @Sendable () -> Void) -> Void

    package init(
        now: @escaping @Sendable () -> UInt64,
        after: @escaping @Sendable (_ delay: UInt64, _ body: @escaping @Sendable () -> Void) -> Void
    ) {
        (self.now, self.after) = (now, after)
    }

    /// The real-time timer, for protocol servers that run in Swift tasks; do not use it in simulated code.
    package static let system = ServiceTimer(
        now: { [start = ContinuousClock.now] in UInt64(start.duration(to: .now) / .milliseconds(1)) },
        after: { delay, body in
            Task {
                // Ignoring the error is safe, because nothing can cancel this task.
                try? await Task.sleep(for: .milliseconds(delay))
                body()
            }
        }
    )
}

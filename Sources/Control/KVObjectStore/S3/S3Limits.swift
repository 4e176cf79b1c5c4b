/// The bounds on the time and memory of calls to S3.
package struct S3Limits: Sendable {
    /// How long a server may stay silent.
    package var idleTimeout = Duration.seconds(20)
    /// A transfer fails if it falls behind this rate by more than `idleTimeout`.
    package var bytesPerSecondMin = 64 << 10
    /// How long a server may take to join the parts of an upload, while it keeps the connection alive.
    package var completionTimeout = Duration.seconds(600)
    package var attemptsMax = 7
    /// No further attempt starts once a request has been failing for this long.
    package var retryWindow = Duration.seconds(45)
    package var backOffMin = Duration.milliseconds(100)
    package var backOffMax = Duration.seconds(5)
    /// The size of an upload's first parts; S3 requires at least 5 MiB.
    package var partSize = 8 << 20

    package init() {}

    func timeout(forBytes count: Int) -> Duration { idleTimeout + .seconds(count) / bytesPerSecondMin }

    /// Doubles the size every 1,000 parts, so that S3's 10,000 parts hold its largest object.
    func size(ofPart number: Int) -> Int { partSize << min((number - 1) / 1000, 9) }

    /// The pause after failed attempt number `attempt`; nil to give up.
    ///
    /// `jitter` lies between 0 and 1, and keeps the nodes from retrying together.
    func pause(afterAttempt attempt: Int, elapsed: Duration, jitter: Double) -> Duration? {
        guard attempt < attemptsMax, elapsed < retryWindow else { return nil }
        return min(backOffMax, backOffMin * (1 << min(attempt - 1, 20))) * (0.5 + jitter / 2)
    }
}

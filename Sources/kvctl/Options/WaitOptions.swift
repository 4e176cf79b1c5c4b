import ArgumentParser

/// The options for waiting until a change is complete.
struct WaitOptions: ParsableArguments {
    @Flag(name: .long, help: "Wait until the change is complete.")
    var wait = false
    @Option(
        name: .long,
        help: ArgumentHelp(
            "Stop waiting after this time and exit with 7. Default: --timeout if given, otherwise 600s.",
            valueName: "duration"
        )
    )
    var waitTimeout: TimeSpan?

    func limit(_ global: GlobalOptions) -> Duration { (waitTimeout ?? global.givenTimeout)?.duration ?? .seconds(600) }
}

/// Asks at intervals whether a change is done, and fails with the message of `otherwise` after the deadline.
///
/// The change continues without kvctl, so `isDone` should answer false if a request fails.
func awaitChange(
    every interval: Duration,
    until deadline: ContinuousClock.Instant,
    isDone: () async throws -> Bool,
    otherwise: () -> String
) async throws {
    while ContinuousClock.now < deadline {
        if try await isDone() { return }
        try await Task.sleep(for: interval)
    }
    throw CtlFailure.unfinished(otherwise())
}

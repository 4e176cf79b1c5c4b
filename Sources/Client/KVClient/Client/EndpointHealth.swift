/// Which endpoints answer, as far as the last requests tell.
///
/// A machine that froze still takes connections, so only answers count. Nothing that must not be done twice goes to an endpoint that
/// has not answered something harmless a moment before.
struct EndpointHealth {
    /// For how long an answer shows that an endpoint is there.
    static let proofLifetime = Duration.seconds(1)
    /// For how long an endpoint that did not answer is asked last.
    static let silenceLifetime = Duration.seconds(10)

    private var answeredAt: [Endpoint: ContinuousClock.Instant] = [:]
    private var silentAt: [Endpoint: ContinuousClock.Instant] = [:]

    /// An endpoint answered.
    mutating func answered(_ endpoint: Endpoint, at now: ContinuousClock.Instant) {
        answeredAt[endpoint] = now
        silentAt[endpoint] = nil
    }

    /// An endpoint did not answer in time.
    mutating func wasSilent(_ endpoint: Endpoint, at now: ContinuousClock.Instant) {
        silentAt[endpoint] = now
        answeredAt[endpoint] = nil
    }

    /// Whether an endpoint answered a moment ago.
    func isProven(_ endpoint: Endpoint, at now: ContinuousClock.Instant) -> Bool {
        answeredAt[endpoint].map { now - $0 < Self.proofLifetime } ?? false
    }

    /// The endpoints in the order in which to ask them: those that were silent lately come last.
    func ordered(_ endpoints: [Endpoint], at now: ContinuousClock.Instant) -> [Endpoint] {
        let isAside = { endpoint in silentAt[endpoint].map { now - $0 < Self.silenceLifetime } ?? false }
        return endpoints.filter { !isAside($0) } + endpoints.filter(isAside)
    }
}

/// Tracks which endpoints responded recently.
///
/// A frozen machine still accepts connections, so only responses count. A request that cannot be retried is sent only
/// to an endpoint that has just responded.
struct EndpointHealth {
    /// How long a response counts as proof that an endpoint is alive.
    static let proofLifetime = Duration.seconds(1)
    /// How long an unresponsive endpoint stays at the end of the list of endpoints to try.
    static let silenceLifetime = Duration.seconds(10)

    private var answeredAt: [Endpoint: ContinuousClock.Instant] = [:]
    private var silentAt: [Endpoint: ContinuousClock.Instant] = [:]

    mutating func answered(_ endpoint: Endpoint, at now: ContinuousClock.Instant) {
        answeredAt[endpoint] = now
        silentAt[endpoint] = nil
    }

    /// Records that an endpoint did not answer in time.
    mutating func wasSilent(_ endpoint: Endpoint, at now: ContinuousClock.Instant) {
        silentAt[endpoint] = now
        answeredAt[endpoint] = nil
    }

    /// Whether the endpoint has responded within `proofLifetime`.
    func isProven(_ endpoint: Endpoint, at now: ContinuousClock.Instant) -> Bool {
        answeredAt[endpoint].map { now - $0 < Self.proofLifetime } ?? false
    }

    /// Moves recently unresponsive endpoints to the end.
    func ordered(_ endpoints: [Endpoint], at now: ContinuousClock.Instant) -> [Endpoint] {
        let isAside = { endpoint in silentAt[endpoint].map { now - $0 < Self.silenceLifetime } ?? false }
        return endpoints.filter { !isAside($0) } + endpoints.filter(isAside)
    }
}

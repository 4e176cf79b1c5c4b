import Testing

@testable import KVClient

struct EndpointHealthTests {
    private let endpoints = [1, 2, 3].map { Endpoint(host: "h", port: $0) }
    private let start = ContinuousClock.now

    @Test func `an endpoint that was silent is asked last, until it answers or ten seconds have passed`() {
        var health = EndpointHealth()
        #expect(health.ordered(endpoints, at: start).map(\.port) == [1, 2, 3])
        health.wasSilent(endpoints[0], at: start)
        #expect(health.ordered(endpoints, at: start + .seconds(9)).map(\.port) == [2, 3, 1])
        #expect(health.ordered(endpoints, at: start + .seconds(10)).map(\.port) == [1, 2, 3])
        health.answered(endpoints[0], at: start)
        #expect(health.ordered(endpoints, at: start).map(\.port) == [1, 2, 3])
    }

    @Test func `only an answer of the last second proves an endpoint`() {
        var health = EndpointHealth()
        #expect(!health.isProven(endpoints[0], at: start))
        health.answered(endpoints[0], at: start)
        #expect(health.isProven(endpoints[0], at: start + .milliseconds(999)))
        #expect(!health.isProven(endpoints[0], at: start + .seconds(1)))
        health.wasSilent(endpoints[0], at: start)
        #expect(!health.isProven(endpoints[0], at: start))
    }

    @Test func `users are listed and changed if the first node hangs`() async throws {
        let frozen = try await FakeHTTPServer.start { _ in nil }
        let live = try await FakeHTTPServer.start { path in
            path == "/admin/v1/users" ? (200, "{\"users\":[]}") : (200, "{}")
        }
        var configuration = KVClient.Configuration(endpoints: [], httpEndpoints: [frozen.endpoint, live.endpoint])
        configuration.requestTimeout = .seconds(300)
        configuration.attemptTimeout = .milliseconds(300)
        let listing = KVClient(configuration)
        #expect(try await listing.users().isEmpty)
        // Despite the long timeout, a frozen node must be detected quickly.
        let digests = await listing.digests(within: .seconds(3000))
        #expect(throws: ClientError.self) { try digests[0].result.get() }
        await listing.shutdown()
        // Use a new client, which does not yet know that a node is frozen.
        let changing = KVClient(configuration)
        try await changing.addUser("eva", password: "p", isAdministrator: false)
        await changing.shutdown()
        try await frozen.stop()
        try await live.stop()
    }
}

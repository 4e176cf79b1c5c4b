import Testing

@testable import KVClient

struct ConnectionPoolTests {
    @Test func `a request waits for a busy connection beyond the connect timeout`() async throws {
        let (arrivals, arrival) = AsyncStream.makeStream(of: String.self)
        let server = try await FakeHTTPServer.start { path in
            arrival.yield(path)
            return path == "/slow" ? nil : (200, "ok")
        }
        let configuration = KVClient.Configuration(
            endpoints: [],
            httpEndpoints: [server.endpoint],
            requestTimeout: .seconds(300),
            connectTimeout: .milliseconds(100)
        )
        let http = HTTPAccess(configuration, connectionsMax: 1)
        let slow = Task { try await http.read("/slow") }
        for await _ in arrivals { break }
        let waiting = Task { try await http.read("/quick") }
        try await Task.sleep(for: configuration.connectTimeout * 4)
        slow.cancel()
        #expect(try await waiting.value.status == 200)
        try await server.stop()
    }
}

import KVFakeService
import KVHTTP
import Testing

@Test func `slow requests for data are reported with their routes and keys`() async throws {
    var settings = HTTPSettings()
    settings.slowNanoseconds = 1
    try await HTTPHarness.run(settings: settings) { http in
        for target in ["/v1/kv/a", "/status", "/v1/kv?prefix=b"] { try await http.send(.get, target) }
        #expect(http.service.takeSlow() == ["GET /v1/kv/{key}|a|default|1", "GET /v1/kv|b|default|1"])
    }
}

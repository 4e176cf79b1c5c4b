import Testing

@testable import KVClient

struct PlacementTests {
    private func client(_ servers: FakeHTTPServer...) -> KVClient {
        let endpoints = servers.map(\.endpoint)
        return KVClient(
            .init(endpoints: [], httpEndpoints: endpoints, requestTimeout: .seconds(600), connectTimeout: .seconds(100))
        )
    }

    private static func placement(driver: String) -> String {
        """
        {"enabled":true,"paused":false,"atRest":true,"replicas":3,"driver":\(driver),"controllers":[],"nodes":[],
        "groups":[],"goals":[],"steps":[],"waiting":[]}
        """
    }

    @Test func `the view of a node that is cut off counts only if no endpoint reaches the driver`() async throws {
        let cutOff = try await FakeHTTPServer.start { _ in (200, Self.placement(driver: "null")) }
        let current = try await FakeHTTPServer.start { _ in (200, Self.placement(driver: "\"2\"")) }
        let (both, one) = (client(cutOff, current), client(cutOff))
        #expect(try await both.placement().driver == "2")
        #expect(try await one.placement().driver == nil)
        for client in [both, one] { await client.shutdown() }
        for server in [cutOff, current] { try await server.stop() }
    }

    @Test func `only the driver's settings reach members that are not among the endpoints`() async throws {
        let unlisted = try await FakeHTTPServer.start { _ in (200, #"{"node":"4","settings":[]}"#) }
        let page = #"{"node":"1","peers":[{"id":"4","addresses":{"http":"\#(unlisted.endpoint)"}}],"settings":[]}"#
        let listed = try await FakeHTTPServer.start { _ in (200, page) }
        let client = client(listed)
        #expect(
            await client.changeSetting("placement.divide", to: "never").map(\.endpoint) == [
                listed.endpoint, unlisted.endpoint,
            ]
        )
        #expect(await client.changeSetting("placement.capacity", to: "1GiB").map(\.endpoint) == [listed.endpoint])
        await client.shutdown()
        for server in [listed, unlisted] { try await server.stop() }
    }

    @Test func `a leader that shares no group with the target is not asked to hand over`() async throws {
        let view = Self.placement(driver: "\"1\"").replacing(#""controllers":[]"#, with: #""controllers":["1"]"#)
        let page = #"{"node":"1","locations":[{"id":"2","nodes":["2"]}],"# + view.dropFirst()
        let target = try await FakeHTTPServer.start { _ in (200, page) }
        let leader = #"{"node":"2","groups":[{"id":"2","role":"leader"}]}"#
        let unrelated = try await FakeHTTPServer.start { _ in (200, leader) }
        let client = client(target, unrelated)
        #expect(try await client.transferLeadership(to: "1").isEmpty)
        await client.shutdown()
        for server in [target, unrelated] { try await server.stop() }
    }

    @Test func `a new group skips the numbers of removed groups`() async throws {
        let server = try await FakeHTTPServer.start { _ in (200, #"{"groups":["1"],"nextGroup":"3","shards":[]}"#) }
        let client = client(server)
        #expect(try await client.addGroup() == "3")
        await client.shutdown()
        try await server.stop()
    }
}

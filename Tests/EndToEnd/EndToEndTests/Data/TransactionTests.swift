import KVClient
import Testing

extension EndToEnd {
    @Suite struct `transactions of the client library` {
        @Test func `take effect whole, once, and only where their conditions hold`() throws {
            try TestCluster.run { cluster in
                let client = KVClient(
                    .init(
                        endpoints: cluster.nodes.map { Endpoint(host: "127.0.0.1", port: $0.resp) },
                        httpEndpoints: cluster.nodes.map { Endpoint(host: "127.0.0.1", port: $0.http) },
                        requestTimeout: .seconds(30)
                    )
                )
                try waiting {
                    let (state, count) = ("{order}state", "{order}count")
                    #expect(try await client.getVersioned(Array(state.utf8)) == nil)
                    var first = Transaction()
                    first.require(state, .absent)
                    first.put(state, "new", timeToLive: .seconds(3600))
                    first.increment(count, by: 2)
                    let creation = first
                    let results = try await client.commit(creation)
                    #expect(results.map(\.number) == [nil, 2])

                    // The transaction's condition no longer holds, so repeating it changes nothing.
                    let refused = await #expect(throws: ClientError.self) { try await client.commit(creation) }
                    #expect(refused?.isConditionFailed == true)
                    #expect(try await client.get(count) == Array("2".utf8))

                    let seen = try #require(try await client.getVersioned(Array(state.utf8)))
                    #expect(seen.value == Array("new".utf8) && seen.version == results[0].version)
                    var second = Transaction()
                    second.require(state, .version(seen.version))
                    second.put(Array(state.utf8), Array("paid".utf8), returnsPrevious: true)
                    second.get(state)
                    second.delete(count)
                    let changed = try await client.commit(second)
                    #expect(changed[0].previous == Array("new".utf8))
                    #expect(changed[1].value == Array("paid".utf8))
                    #expect(changed[2].isFound)
                    #expect(try await client.get(count) == nil)
                    await client.shutdown()
                }
            }
        }
    }
}

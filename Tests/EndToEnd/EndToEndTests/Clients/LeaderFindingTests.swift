import KVClient
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `finding leaders` {
        @Test func `KVClient sends its writes to the leader, so they are not forwarded`() throws {
            try TestCluster.run { cluster in
                let endpoints = cluster.nodes.map { Endpoint(host: "127.0.0.1", port: $0.resp) }
                // The client wraps each write in KV.SESSION, which is counted at the node that receives it.
                let series = #"kv_operations_total{transport="resp",operation="kv.session",outcome="ok"}"#
                for leader in cluster.nodes.suffix(2) {
                    let client = KVClient(.init(endpoints: endpoints))
                    // A round fails while the client is still learning, or if the leadership moves by itself.
                    let isDirect = try Poll.until(60) {
                        _ = try? cluster.kvctl("member", "transfer-leader", "--group", "1", "--to", "\(leader.id)")
                        let before = cluster.nodes.map { metric(series, of: $0) ?? 0 }
                        try waiting { for number in 0..<30 { try await client.put("key-\(number)", "v") } }
                        let sent = zip(cluster.nodes, before).map { (metric(series, of: $0) ?? 0) - $1 }
                        return sent == cluster.nodes.map { $0.id == leader.id ? 30 : 0 }
                    }
                    #expect(isDirect, "node \(leader.id)")
                    try waiting { await client.shutdown() }
                }
            }
        }
    }
}

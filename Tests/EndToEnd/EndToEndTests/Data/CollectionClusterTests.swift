import Foundation
import KVHistoryClient
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `collections in a cluster` {
        @Test(.thorough) func `a long reply arrives whole at every node, and the list survives its leader`() throws {
            try TestCluster.run(isPatient: false) { cluster in
                // The list is about 6 MB, so the reply to LRANGE is sent in six parts.
                let elements = (0..<600).map { Array("\($0)".utf8) + [UInt8](repeating: 0x78, count: 10_000) }
                let writer = try RESPConnection(port: cluster.node(1).resp, within: 30)
                #expect(try writer.ask([Array("RPUSH".utf8), Array("list".utf8)] + elements) == .number(600))
                for (index, node) in cluster.nodes.enumerated() {
                    let reader = try RESPConnection(port: node.resp, within: 30)
                    try reader.send(["LRANGE", "list", "0", "-1"].map { Array($0.utf8) })
                    try reader.send(["RPOP", "list"].map { Array($0.utf8) })
                    let expected = elements.dropLast(index)
                    #expect(try reader.answer() == .list(expected.map { .bulk($0) }))
                    #expect(try reader.answer() == .bulk(expected[expected.count - 1]))
                }
                try cluster.expectEqualReplicas(askingNode: 1)
                let survivor = try cluster.killLeader() % 3 + 1
                #expect(try cluster.askUntilServed(survivor, ["LINDEX", "list", "-1"]) == .bulk(elements[596]))
            }
        }

        @Test func `scripts at all nodes are atomic among plain writes to the same key`() throws {
            try TestCluster.run(settings: ["limits.atomic_read_bytes=4MiB"]) { cluster in
                let script = "return redis.call('RPUSH', KEYS[1], redis.call('LLEN', KEYS[1]))"
                let clients = try cluster.nodes.map { try RESPConnection(port: $0.resp, within: 30) }
                let commands = [["EVAL", script, "1", "list"], ["RPUSH", "list", "plain"]]
                for client in clients {
                    for index in 0..<60 { try client.send(commands[index % 2].map { Array($0.utf8) }) }
                }
                let lengths = try clients.flatMap { client in try (0..<60).map { _ in try client.answer() } }
                #expect(Set(lengths) == Set((1...180).map { .number($0) }))
                guard case .list(let elements) = try clients[0].ask("LRANGE", "list", "0", "-1") else {
                    Issue.record("LRANGE did not answer with a list")
                    return
                }
                // Each script stored the index at which its own element landed.
                #expect(elements.enumerated().count { $1 == .text("\($0)") } == 90)
                let greedy =
                    "redis.call('DEL', KEYS[1]) redis.call('SADD', KEYS[1], '') redis.call('SRANDMEMBER', KEYS[1], -8000000)"
                let refusal = try clients[0].ask("EVAL", greedy, "1", "list").description
                #expect(refusal.contains("read over 4194304 bytes") && refusal.contains("limits.atomic_read_bytes"))
                #expect(try clients[1].ask("LLEN", "list") == .number(180))
                try cluster.expectEqualReplicas(askingNode: 1)
            }
        }
    }
}

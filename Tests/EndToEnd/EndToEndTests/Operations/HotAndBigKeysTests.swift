import Foundation
import KVClient
import Testing

extension EndToEnd {
    @Suite struct `hot keys and big keys` {
        private struct Output<Report: Decodable>: Decodable {
            let data: Report
        }

        private func report<Report: Decodable>(_ ran: Command, exit: Int32) throws -> Report {
            try #require(ran.code == exit, "\(ran.everything)")
            return try JSONDecoder().decode(Output<Report>.self, from: Data(ran.text.utf8)).data
        }

        /// Asks again if a running node has answered too late.
        private func hotKeys(_ cluster: TestCluster, node: Int, without dead: [Int]) throws -> HotKeys {
            let ran = try Poll.result(30) {
                try cluster.kvctl("hot", "--window", "1m", "-o", "json", node: node)
            } until: {
                let output = try? JSONDecoder().decode(Output<HotKeys>.self, from: Data($0.text.utf8))
                return output?.data.missingNodes.count == dead.count
            }
            return try report(ran, exit: dead.isEmpty ? 0 : 7)
        }

        @Test func `are found through any node, and a dead node is named`() throws {
            try TestCluster.run { cluster in
                let members = (0..<500).map { "member-\($0)" }
                _ = try cluster.askUntilServed(1, ["SADD", "big:set"] + members)
                #expect(try cluster.askUntilServed(2, ["SET", "big:string", "value"]) == .ok)
                for node in cluster.nodes {
                    let connection = try RESPConnection(port: node.resp, within: 30)
                    try #require(try connection.ask("CLIENT", "SETNAME", "planted") == .ok)
                    for _ in 0..<2_000 { try connection.send(["GET", "hot"].map { Array($0.utf8) }) }
                    for _ in 0..<2_000 { _ = try connection.answer() }
                }

                let hot = try hotKeys(cluster, node: 2, without: [])
                let key = try #require(hot.keys.first)
                // 6,000 requests give 94 samples on average. Counting forwarded ones twice would give 156.
                #expect(key.keyUtf8 == "hot" && (55...135).contains(key.load.samples) && key.load.writesPerSecond == 0)
                #expect(hot.clients.map(\.name) == ["planted", "planted", "planted"])

                let killed = try cluster.killLeader()
                let survivor = try #require(cluster.nodes.first { $0.id != killed }).id
                #expect(try cluster.askUntilServed(survivor, ["SET", "other", "value"]) == .ok)
                let partial = try hotKeys(cluster, node: survivor, without: [killed])
                #expect(partial.missingNodes.map(\.node) == ["\(killed)"])

                let ran = try cluster.kvctl("big", "--prefix", "big", "-o", "json", node: survivor)
                let big: BigKeys = try report(ran, exit: 0)
                #expect(
                    big.keys.map(\.keyUtf8) == ["big:set", "big:string"] && big.keys.map(\.elements) == [500, nil]
                )
                #expect(big.prefixes.map(\.prefixUtf8) == ["big:"] && big.prefixes.first?.bytes == big.bytes)
            }
        }
    }
}

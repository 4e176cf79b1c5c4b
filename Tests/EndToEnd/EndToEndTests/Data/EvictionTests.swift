import Foundation
import Testing

extension EndToEnd {
    @Suite struct `a cache next to protected data` {
        private static let limit = 100_000
        private static let value = String(repeating: "x", count: 1_000)

        @Test func `keeps its limit and its rule, also after its leader is killed`() throws {
            try TestCluster.run(isPatient: false) { cluster in
                let data = try connect(cluster, 1, database: 0)
                try write("kept", 150, to: data)
                let set = ["CONFIG", "SET", "maxmemory-db1", "\(Self.limit)", "maxmemory-policy-db1", "allkeys-lru"]
                #expect(try cluster.askUntilServed(2, set) == .ok)
                #expect(
                    try connect(cluster, 3, database: 0).ask("CONFIG", "GET", "maxmemory-policy-db1")
                        == .list([.text("maxmemory-policy-db1"), .text("allkeys-lru")])
                )
                #expect(try data.ask("CONFIG", "GET", "maxmemory-policy") == policyIsUnchanged)
                let lines = cluster.log(2, bytes: 100_000).split(separator: "\n")
                #expect(lines.contains { $0.contains(" audit ") && $0.contains(set[2...].joined(separator: " ")) })
                #expect(lines.contains { $0.contains("from database 1 by allkeys-lru, above a limit of 100000 bytes") })

                let cache = try connect(cluster, 3, database: 1)
                try write("first", 300, to: cache)
                let count = try waitUntilWithinLimit(cache)
                try expectReports(of: 300 - count, at: cluster.node(3), cache)
                let refusal = try cache.ask("SET", "huge", String(repeating: "x", count: Self.limit + 1)).description
                #expect(refusal.hasPrefix("-OOM ") && refusal.contains("exceeds the whole limit of 100000 bytes"))

                let killed = try cluster.killLeader()
                let survivor = try #require(cluster.nodes.first { $0.id != killed }).id
                _ = try cluster.askUntilServed(survivor, ["SET", "kept-0", Self.value])
                let resumed = try connect(cluster, survivor, database: 1)
                try write("second", 50, to: resumed)
                _ = try waitUntilWithinLimit(resumed)

                // The rules can change without the dead member. The cache has no key with an expiry.
                let volatile = ["CONFIG", "SET", "maxmemory-policy-db1", "volatile-lru"]
                #expect(try cluster.askUntilServed(survivor, volatile) == .ok)
                var (number, answer) = (0, RESPConnection.Answer.ok)
                _ = try Poll.eagerly(30) {
                    number += 1
                    answer = try resumed.ask("SET", "lasting-\(number)", Self.value)
                    return answer.description.hasPrefix("-OOM ")
                }
                #expect(answer.description.hasPrefix("-OOM ") && answer.description.contains("volatile-lru"))
                #expect(try resumed.ask("DEL", "lasting-1") == .number(1))
                let protected = try connect(cluster, survivor, database: 0)
                #expect(try protected.ask("SET", "kept-0", Self.value) == .ok)
                #expect(try protected.ask("DBSIZE") == .number(150))
            }
        }

        @Test func `is not emptied by a change of policy alone`() throws {
            try TestCluster.run { cluster in
                let client = try connect(cluster, 1, database: 1)
                let change = ["CONFIG", "SET", "maxmemory-policy-db1", "default"]
                let rules = ["maxmemory-policy-db1", "noeviction", "maxmemory-policy", "allkeys-lru"]
                #expect(try client.ask("CONFIG", "SET", "maxmemory", "\(Self.limit)") == .ok)
                #expect(try cluster.askUntilServed(1, ["CONFIG", "SET"] + rules) == .ok)
                try write("kept", 150, to: client)
                try client.send(change.map { Array($0.utf8) })
                #expect(try client.answer().description.contains("the change could evict keys"))
                #expect(try client.ask("DBSIZE") == .number(150))
                #expect(try cluster.askUntilServed(1, change + ["maxmemory", "\(Self.limit)"]) == .ok)
                _ = try waitUntilWithinLimit(client)
            }
        }

        private let policyIsUnchanged = RESPConnection.Answer.list([.text("maxmemory-policy"), .text("noeviction")])

        private func connect(_ cluster: TestCluster, _ id: Int, database: Int) throws -> RESPConnection {
            let connection = try RESPConnection(port: cluster.node(id).resp, within: 30)
            try #require(try connection.ask("SELECT", "\(database)") == .ok)
            return connection
        }

        private func write(_ prefix: String, _ count: Int, to connection: RESPConnection) throws {
            for number in 0..<count {
                try connection.send(["SET", "\(prefix)-\(number)", Self.value].map { Array($0.utf8) })
            }
            for _ in 0..<count { try #require(try connection.answer() == .ok) }
        }

        /// Returns the number of keys; each takes between 1,020 and 1,030 bytes, so 97 fit.
        private func waitUntilWithinLimit(_ cache: RESPConnection) throws -> Int {
            var count = Int.max
            _ = try Poll.until(30) {
                if case .number(let size) = try cache.ask("DBSIZE") { count = Int(size) }
                return count <= 97
            }
            try #require((90...97).contains(count))
            return count
        }

        private func expectReports(of evicted: Int, at node: TestCluster.Node, _ cache: RESPConnection) throws {
            func info() throws -> String {
                guard case .bulk(let bytes) = try cache.ask("INFO") else { return "" }
                return String(decoding: bytes, as: UTF8.self)
            }
            let used = "kv_eviction_used_bytes{scope=\"db1\"}"
            #expect(Poll.until(30) { (90_000...100_000).contains(metric(used, of: node) ?? 0) })
            #expect(Poll.until(30) { metric("kv_evicted_keys_total", of: node) == Double(evicted) })
            #expect(Poll.until(30) { metric("kv_eviction_limit_bytes{scope=\"db1\"}", of: node) == Double(Self.limit) })
            for line in ["evicted_keys:\(evicted)\r\n", "maxmemory_db1:policy=allkeys-lru,limit=100000,used=9"] {
                #expect(try Poll.until(30) { try info().contains(line) }, "\(line)")
            }
        }
    }
}

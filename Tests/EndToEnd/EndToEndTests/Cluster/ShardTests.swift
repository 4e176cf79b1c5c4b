import Foundation
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `shards that move` {
        /// The number of shards in each group, according to `kvctl shard list`.
        private func counts(_ cluster: TestCluster) throws -> [String: Int] {
            struct Envelope: Decodable {
                struct Shard: Decodable {
                    let shard: String
                    let group: String
                }
                let data: [Shard]
            }
            let listed = try cluster.kvctl("shard", "list", "-o", "json")
            try #require(listed.code == 0, "\(listed.everything)")
            let shards = try JSONDecoder().decode(Envelope.self, from: Data(listed.output)).data
            return Dictionary(grouping: shards, by: \.group).mapValues(\.count)
        }

        @Test(.thorough, arguments: TestCluster.layouts)
        func `groups get their share and give it back under load, and no request fails`(_ layout: String) throws {
            try TestCluster.run(nodes: 3, settings: [layout]) { cluster in
                let load = Load(ports: try [1, 2, 3].map { try cluster.node($0).resp })
                #expect(try cluster.change("group", "add").contains("group 2 is added"))
                let plan = try cluster.change("shard", "join", "2", "--dry-run")
                #expect(
                    plan.contains("dry run: nothing was changed") && plan.contains("from group 1 to group 2"),
                    "\(plan)"
                )
                #expect(try counts(cluster) == ["1": 16])
                try cluster.change("shard", "join", "2", "--wait", "--wait-timeout", "60s")
                #expect(try counts(cluster) == ["1": 8, "2": 8])
                try cluster.change("group", "add")
                try cluster.change("shard", "join", "3", "--wait", "--wait-timeout", "60s")
                try cluster.change("shard", "move", "0", "--to", "3", "--wait", "--wait-timeout", "60s")
                try cluster.change("shard", "rebalance", "--wait", "--wait-timeout", "60s")
                #expect(try counts(cluster).values.sorted() == [5, 5, 6])
                try cluster.change("shard", "leave", "1", "--wait", "--wait-timeout", "60s")
                #expect(try counts(cluster) == ["2": 8, "3": 8])
                let written = load.stop()
                #expect(load.failures == [])
                #expect(load.requests > 500)
                for id in 1...3 {
                    let connection = try RESPConnection(port: cluster.node(id).resp)
                    for (key, value) in written {
                        try #require(try connection.ask("GET", key) == .text(value), "\(key) at node \(id)")
                    }
                }
                #expect(try cluster.kvctl("status").code == 0)
                // kvctl reports when there is nothing to do, and explains why it refuses an invalid move.
                #expect(try cluster.change("shard", "rebalance").contains("no shard needs to move"))
                let refused = try cluster.kvctl("shard", "move", "99", "--to", "2")
                #expect(refused.code == 5, "\(refused.everything)")
                #expect(refused.everything.contains("there is no shard 99"), "\(refused.everything)")
            }
        }

        /// Maps each slot to its leader's port, according to CLUSTER SLOTS.
        private func leaders(_ connection: RESPConnection) throws -> [Int: Int] {
            var ports: [Int: Int] = [:]
            guard case .list(let ranges) = try connection.ask("CLUSTER", "SLOTS") else { return [:] }
            for range in ranges {
                guard case .list(let parts) = range, parts.count > 2, case .number(let first) = parts[0],
                    case .number(let last) = parts[1], case .list(let leader) = parts[2],
                    case .number(let port) = leader[1]
                else { return [:] }
                for slot in first...last { ports[Int(slot)] = Int(port) }
            }
            return ports
        }

        @Test func `clients of Redis Cluster are sent to the leader of the group that has the slot now`() throws {
            try TestCluster.run(options: ["--cluster-listeners"]) { cluster in
                let ports = try cluster.clusterPorts()
                try cluster.change("group", "add")
                try cluster.change("shard", "join", "2", "--wait", "--wait-timeout", "60s")
                let connections = try ports.mapValues { try RESPConnection(port: $0) }
                let apart: Set = [try #require(ports[1]), try #require(ports[2])]
                let areApart = Poll.until(60) {
                    // A transfer is refused if the target lags or is already the leader. Ignore errors, and check the
                    // nodes' state instead.
                    for id in ["1", "2"] {
                        _ = try? cluster.kvctl("member", "transfer-leader", "--group", id, "--to", id)
                    }
                    return connections.values.allSatisfy { connection in
                        let known = (try? leaders(connection)) ?? [:]
                        return known.count == 16_384 && Set(known.values) == apart
                    }
                }
                try #require(areApart)
                let known = try leaders(try #require(connections[3]))
                for number in 0..<64 {
                    let key = "truth-\(number)"
                    guard case .number(let slot) = try connections[3]?.ask("CLUSTER", "KEYSLOT", key) else {
                        throw Socket.Failure(description: "no slot of \(key)")
                    }
                    let leader = try #require(known[Int(slot)])
                    for (id, connection) in connections.sorted(by: { $0.key < $1.key }) {
                        let answer = try connection.ask("SET", key, "by \(id)")
                        #expect(
                            answer == (ports[id] == leader ? .ok : .error("MOVED \(slot) 127.0.0.1:\(leader)")),
                            "\(key)"
                        )
                    }
                }
                // Clients ask every master and add the answers up.
                let counts = try connections.mapValues { try $0.ask("DBSIZE") }
                guard case .number(let one) = counts[1], case .number(let two) = counts[2] else {
                    throw Socket.Failure(description: "\(counts)")
                }
                #expect(one > 0 && two > 0 && one + two == 64, "\(counts)")
                #expect([counts[1], counts[2]].contains(counts[3]), "a replica counts its master's keys: \(counts)")
                guard case .list(let role) = try connections[3]?.ask("ROLE") else { return }
                #expect(role.first == .text("slave"))
            }
        }
    }
}

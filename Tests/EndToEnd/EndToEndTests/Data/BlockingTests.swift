import Foundation
import KVHistoryClient
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `blocking commands and keys of several slots` {
        /// Sends a command, and returns once the node counts its client as blocked.
        private func block(at node: TestCluster.Node, _ words: String...) throws -> RESPConnection {
            let client = try RESPConnection(port: node.resp, within: 60)
            guard case .number(let id) = try client.ask("CLIENT", "ID") else { throw CocoaError(.coderInvalidValue) }
            try client.send(words.map { Array($0.utf8) })
            let observer = try RESPConnection(port: node.resp, within: 30)
            let isBlocked = try Poll.until(30) {
                guard case .bulk(let line) = try observer.ask("CLIENT", "LIST", "ID", "\(id)") else { return false }
                return String(decoding: line, as: UTF8.self).contains(" flags=b ")
            }
            try #require(isBlocked)
            // This read reaches the leader after the blocking command.
            _ = try observer.ask("EXISTS", "none")
            return client
        }

        @Test func `the longest waiting client is served first, and waiters outlive their leader`() throws {
            try TestCluster.run(isPatient: false) { cluster in
                let writer = try RESPConnection(port: cluster.node(1).resp, within: 30)
                #expect(try writer.ask("SET", "ready", "1") == .simple("OK"))
                let gone = try block(at: cluster.node(2), "BLPOP", "jobs", "0")
                do {
                    // This client disconnects after sending more commands than the socket can buffer.
                    let closing = try block(at: cluster.node(2), "BLPOP", "jobs", "0")
                    for _ in 0..<50 { try closing.send([Array("ECHO".utf8), Array(repeating: 0x78, count: 10_000)]) }
                }
                try #require(try Poll.until(30) { metric("kv_blocked_clients", of: try cluster.node(2)) == 1 })
                let waiters = try [3, 1, 2].map { try block(at: cluster.node($0), "BLPOP", "urgent", "jobs", "0") }
                let admin = try RESPConnection(port: cluster.node(2).resp, within: 30)
                guard case .bulk(let list) = try admin.ask("CLIENT", "LIST") else {
                    throw CocoaError(.coderInvalidValue)
                }
                let line = try #require(
                    String(decoding: list, as: UTF8.self).split(separator: "\n").first { $0.contains(" flags=b ") }
                )
                #expect(
                    try admin.ask("CLIENT", "UNBLOCK", String(line.dropFirst(3).prefix { $0 != " " })) == .number(1)
                )
                #expect(try gone.answer() == .none)
                #expect(try writer.ask("RPUSH", "jobs", "0", "1", "2") == .number(3))
                #expect(try waiters.map { try $0.answer() } == (0..<3).map { .list([.text("jobs"), .text("\($0)")]) })

                let follower = try #require(try cluster.leader()) % 3 + 1
                let mover = try block(at: cluster.node(follower), "BLMOVE", "jobs", "taken", "LEFT", "RIGHT", "0")
                let reader = try block(at: cluster.node(follower), "XREAD", "BLOCK", "0", "STREAMS", "log", "0")
                _ = try cluster.killLeader()
                _ = try cluster.askUntilServed(follower, ["SET", "ready", "2"])
                let script = "redis.call('RPUSH', 'jobs', 'late') return redis.call('XADD', 'log', '1-1', 'f', 'v')"
                #expect(try cluster.askUntilServed(follower, ["EVAL", script, "0"]) == .text("1-1"))
                #expect(try mover.answer() == .text("late"))
                #expect(
                    try reader.answer()
                        == .list([
                            .list([.text("log"), .list([.list([.text("1-1"), .list([.text("f"), .text("v")])])])])
                        ])
                )
                #expect(try cluster.askUntilServed(follower, ["LRANGE", "taken", "0", "-1"]) == .list([.text("late")]))
                #expect(try cluster.askUntilServed(follower, ["BLPOP", "jobs", "0.05"]) == .none)
            }
        }

        @Test func `a blocked XREAD wakes with the entries of all its streams`() throws {
            try TestCluster.run(nodes: 1) { cluster in
                let writer = try RESPConnection(port: cluster.node(1).resp, within: 30)
                for (a, b) in [("a", "b"), ("{t}a", "{t}b")] {
                    let reader = try block(at: cluster.node(1), "XREAD", "BLOCK", "0", "STREAMS", a, b, "$", "$")
                    try writer.run("MULTI", "XADD \(b) 1-1 f v", "XADD \(a) 2-2 g w", "EXEC")
                    #expect(try reader.answer().plain == "[[\(a) [[2-2 [g w]]]] [\(b) [[1-1 [f v]]]]]")
                }
            }
        }

        @Test(.thorough) func `keys work together before and after their shard moves to another group`() throws {
            try TestCluster.run(nodes: 1, settings: ["cluster.shards=4", "placement.replicas=all"]) { cluster in
                // The keys b, c, d and a are in the shards 0 to 3.
                let client = try RESPConnection(port: cluster.node(1).resp, within: 30)
                let other = try RESPConnection(port: cluster.node(1).resp, within: 30)
                func transfer(isDisturbed: Bool) throws -> RESPConnection.Answer {
                    #expect(try client.ask("WATCH", "b", "c") == .simple("OK"))
                    if isDisturbed { _ = try other.ask("INCR", "c") }
                    for words in [["MULTI"], ["INCR", "b"], ["RENAME", "b", "d"]] {
                        _ = try client.ask(words.map { Array($0.utf8) })
                    }
                    return try client.ask("EXEC")
                }
                #expect(try transfer(isDisturbed: true) == .none)
                #expect(try transfer(isDisturbed: false) == .list([.number(1), .simple("OK")]))

                let listing = """
                    redis.call('SET', 'e', 1) redis.call('DEL', 'c') local keys = redis.call('KEYS', '?')
                    table.sort(keys) return {table.concat(keys), redis.call('SCAN', 0, 'MATCH', 'e*')}
                    """
                let page = RESPConnection.Answer.list([.text("0"), .list([.text("e")])])
                #expect(try client.ask("EVAL", listing, "0") == .list([.text("de"), page]))

                let waiter = try block(at: cluster.node(1), "BLPOP", "{b}list", "{a}list", "0")
                try #require(try cluster.kvctl("group", "add").code == 0)
                try #require(try cluster.kvctl("shard", "move", "3", "--to", "2", "--wait").code == 0)
                #expect(try transfer(isDisturbed: false) == .list([.number(1), .simple("OK")]))
                #expect(try client.ask("EVAL", listing, "0") == .list([.text("de"), page]))
                #expect(try client.ask("RENAME", "d", "a") == .ok)
                #expect(try client.ask("RPUSH", "{a}list", "moved") == .number(1))
                #expect(try waiter.answer() == .list([.text("{a}list"), .text("moved")]))
            }
        }
    }
}

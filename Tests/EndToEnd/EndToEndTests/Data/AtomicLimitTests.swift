import KVHistoryClient
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `a transaction at a size limit` {
        private static let settings = [
            "limits.atomic_bytes=16MiB", "placement.replicas=all", "request.timeout=120s",

        ]

        @Test func `may carry more than a lowered limit, as a lone command may`() throws {
            try TestCluster.run(nodes: 1, settings: ["limits.atomic_bytes=1MiB"]) { cluster in
                let client = try RESPConnection(port: cluster.node(1).resp, within: 60)
                let (session, value) = (
                    try client.ask("KV.SESSION", "OPEN").plain, String(repeating: "x", count: 700_000)
                )
                for exec in ["EXEC", "KV.SESSION DO \(session) 1 1 EXEC"] {
                    try client.run("MULTI", "SET {t}a \(value)", "SET {t}b \(value)")
                    #expect(try client.pipeline(exec) == ["[OK OK]"])
                }
            }
        }

        @Test func `stops the later writes to its keys, as a lone command does`() throws {
            try TestCluster.run(nodes: 1, settings: ["limits.atomic_bytes=1MiB"]) { cluster in
                let client = try RESPConnection(port: cluster.node(1).resp, within: 60)
                for _ in 0..<4 { try client.run("RPUSH old " + String(repeating: "x", count: 700_000)) }
                try client.run("SET number 1")
                for (refused, key) in [
                    ("COPY old new", "old"), ("MULTI; COPY old new; EXEC", "old"),
                    ("INCRBYFLOAT number 1e30", "number"),
                ] {
                    let replies = try client.pipeline("\(refused); DEL \(key); SET other 1; EXISTS \(key)").suffix(3)
                    #expect(replies.first?.contains("the write was not run") == true, "\(refused)")
                    #expect(replies.suffix(2) == ["OK", "1"])
                }
                #expect(try client.pipeline("DEL old") == ["1"])
            }
        }

        @Test func `is undone if its script builds too long an element, and catches the error`() throws {
            try TestCluster.run(nodes: 1, settings: ["limits.atomic_bytes=64MiB"]) { cluster in
                let client = try RESPConnection(port: cluster.node(1).resp, within: 60)
                let script = "redis.pcall('RPUSH', KEYS[1], string.rep(string.rep('x', 1024), 17 * 1024))"
                try client.run("SET source 1", "MULTI", "DEL source")
                _ = try client.ask("EVAL", script, "1", "list")
                #expect(try client.ask("EXEC").plain.contains("keep each element within"))
                #expect(try client.ask("EXISTS", "source") == .number(1))
            }
        }

        @Test func `changes nothing, also in a session`() throws {
            try TestCluster.run(nodes: 1, settings: Self.settings) { cluster in
                let client = try RESPConnection(port: cluster.node(1).resp, within: 180)
                let push = ["RPUSH", "queue"].map { Array($0.utf8) } + [[UInt8](repeating: 120, count: 1 << 20)]
                for _ in 0..<17 { _ = try client.ask(push) }
                let session = "\(try client.ask("KV.SESSION", "OPEN"))".dropFirst()
                func drain(through last: String, _ exec: [String]) throws -> RESPConnection.Answer {
                    _ = try client.ask("MULTI")
                    _ = try client.ask("LRANGE", "queue", "0", last)
                    _ = try client.ask("LPOP", "queue")
                    return try client.ask(exec.map { Array($0.utf8) })
                }
                let inSession = ["KV.SESSION", "DO", String(session), "1", "1", "EXEC"]
                for exec in [["EXEC"], inSession] {
                    let isRefused = if case .error = try drain(through: "-1", exec) { true } else { false }
                    #expect(isRefused)
                    #expect(try client.ask("LLEN", "queue") == .number(17))
                }
                for exec in [["EXEC"], inSession, inSession] { _ = try drain(through: "0", exec) }
                #expect(try client.ask("LLEN", "queue") == .number(15))
            }
        }
    }
}

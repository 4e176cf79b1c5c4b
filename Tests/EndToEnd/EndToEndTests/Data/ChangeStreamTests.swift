import Foundation
import KVHistoryClient
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `the change stream in three protocols` {
        /// Watches `prefix` with Python's grpcio, and returns the sorted keys or the error.
        ///
        /// Returns nil if grpcio is not installed.
        private func watchByGRPC(
            _ port: Int,
            _ prefix: String,
            from position: String,
            environment: [String: String] = [:]
        ) throws -> [String]? {
            guard ForeignClients.hasGRPC, let python = ForeignClients.python else { return nil }
            let script = Programs.root.appending(path: "scripts/lib/grpcio_watch.py").path
            let command = try Command.run(python, [script, "\(port)", prefix, position], environment: environment)
            return try command.successfulText().split(separator: "\n").map(String.init).sorted()
        }

        /// The keys of the events in a reply to KV.CHANGES, sorted.
        private func keys(in reply: RESPConnection.Answer) -> [String] {
            guard case .list(let parts) = reply, case .list(let events) = parts[1] else { return ["\(reply)"] }
            return events.map { event in
                guard case .list(let fields) = event, case .bulk(let key) = fields[1] else { return "\(event)" }
                return String(decoding: key, as: UTF8.self)
            }.sorted()
        }

        private func retain(_ method: String, _ query: String = "", at node: TestCluster.Node) throws {
            var answer: HTTPExchange?
            // The stream can be turned on only after all members have reported their versions.
            let isDone = try Poll.until(30) {
                answer = try HTTPExchange.send(method, "/admin/v1/changes?\(query)", port: node.http, within: 30)
                return answer?.status == 200
            }
            try #require(isDone, "\(answer?.text ?? "")")
        }

        @Test func `consumers miss nothing when the leader is killed, and hear of a gap`() throws {
            try TestCluster.run(isPatient: false) { cluster in
                #expect(try HTTPExchange.send("GET", "/v1/changes", port: cluster.node(1).http).status == 409)
                try retain("PUT", at: cluster.node(1))
                let leader = try cluster.node(try #require(try cluster.leader()))
                let (second, third) = (try cluster.node(leader.id % 3 + 1), try cluster.node((leader.id + 1) % 3 + 1))
                func write(_ keys: [String]) throws {
                    for key in keys {
                        try #require(try cluster.askUntilServed(second.id, ["SET", key, "v"]) == .simple("OK"))
                    }
                }
                try write(["user:listed"])
                let listing = try HTTPExchange.send("GET", "/v1/kv?prefix=user:", port: leader.http)
                let start = try #require(listing.object["position"] as? String)
                let (early, late) = ((0..<10).map { "user:a\($0)" }, (0..<10).map { "user:b\($0)" })
                try write(early + ["other"])
                let query = "prefix=user:&from=\(start)"
                let (doomed, lasting) = (
                    try EventSource(query, port: leader.http), try EventSource(query, port: third.http)
                )
                #expect(try doomed.keys(10) == early)
                #expect(try lasting.keys(10) == early)
                let blocked = try RESPConnection(port: third.resp, within: 60)
                try blocked.send(["KV.CHANGES", start, "KEY", late[0], "BLOCK", "0"].map { Array($0.utf8) })

                try cluster.signal(leader.id, SIGKILL)
                try write(late)
                // A retried write may be reported twice.
                #expect(Set(try lasting.keys(10)) == Set(late))
                #expect(Set(try EventSource(query, port: second.http, lastID: doomed.lastID).keys(10)) == Set(late))
                #expect(Set(keys(in: try blocked.answer())) == [late[0]])
                #expect(Set(keys(in: try blocked.ask("KV.CHANGES", start, "PREFIX", "user:"))) == Set(early + late))
                if let keys = try watchByGRPC(second.grpc, "user:", from: start) {
                    #expect(Set(keys) == Set(early + late))
                }

                try retain("DELETE", at: second)
                try write(["user:untold"])
                try retain("PUT", at: second)
                let gap = try EventSource(query, port: second.http).next()
                let oldest = try #require(gap.data["oldest"] as? String)
                #expect(gap.name == "compacted")
                #expect(try blocked.ask("KV.CHANGES", start).description.hasPrefix("-COMPACTED \(oldest) "))
                if let lines = try watchByGRPC(third.grpc, "", from: start) {
                    #expect(lines == ["OUT_OF_RANGE", "compacted"])
                }
                #expect(keys(in: try blocked.ask("KV.CHANGES", oldest)) == [])
            }
        }

        @Test(.thorough)
        func `a consumer that never reads holds up neither writes, nor other consumers, nor a shutdown`() throws {
            try TestCluster.run(nodes: 1) { cluster in
                let node = try cluster.node(1)
                try retain("PUT", at: node)
                let (stalled, reading) = (
                    try EventSource("", port: node.http), try EventSource("keys_only", port: node.http)
                )
                let writer = try RESPConnection(port: node.resp, within: 60)
                let names = (10..<58).map { "big\($0)" }
                let value = [UInt8](repeating: 0xff, count: 512 << 10)
                for name in names {
                    try #require(try writer.ask([Array("SET".utf8), Array(name.utf8), value]) == .simple("OK"))
                }
                #expect(try reading.keys(names.count) == names)
                // Once a few megabytes have filled the socket buffers, the node stops reading changes for the stalled
                // consumer.
                let answered = try #require(metric("kv_watch_events_total", of: node))
                #expect(answered < Double(names.count) + 32)
                try cluster.script("stop")
                #expect(cluster.log(1).contains("stopped"), "\(cluster.log(1))")
                var last = try reading.next()
                while last.name == "progress" { last = try reading.next() }
                #expect(last.name == "failure" && last.data["retryable"] as? Bool == true)
                withExtendedLifetime(stalled) {}
            }
        }

        @Test(.thorough, .needs("openssl", "curl", "redis-cli"))
        func `a user hears only of the keys that it may read`() throws {
            try SecureCluster.run { cluster in
                let (name, password) = try cluster.administrator
                let (root, app) = (["-u", "\(name):\(password)"], ["-u", "app:app-password"])
                _ = try cluster.kvctl(["user", "add", "app", "--grant", "r:app/"], input: "app-password\n")
                    .successfulText()
                try #require(
                    try Poll.until(30) { try cluster.curl(1, root + ["-X", "PUT"], "/admin/v1/changes") == "200" }
                )
                for key in ["secret", "app/a"] {
                    try #require(try cluster.redis(1, user: name, password: password, ["SET", key, "v"]) == "OK")
                }
                try #require(try Poll.until(30) { try cluster.curl(1, app, "/v1/changes/page") == "200" })

                let stream = try cluster.page(1, app + ["--max-time", "2"], "/v1/changes?from=oldest").text
                let reply = try cluster.redis(1, user: "app", password: "app-password", ["KV.CHANGES", "oldest"])
                for text in [stream, reply] { #expect(text.contains("app/a") && !text.contains("secret"), "\(text)") }
                #expect(try cluster.curl(1, [], "/v1/changes") == "401")
                #expect(try cluster.curl(1, app, "/v1/changes?key=secret") == "403")
                #expect(try cluster.curl(1, app + ["-X", "DELETE"], "/admin/v1/changes") == "403")
                for (password, expected) in [("app-password", "app/a"), ("wrong", "UNAUTHENTICATED")] {
                    let user = ["KV_CA": cluster.authority, "KV_USER": "app", "KV_PASSWORD": password]
                    let lines = try watchByGRPC(cluster.nodes[0].grpc, "", from: "oldest", environment: user)
                    if let lines { #expect(lines == [expected]) }
                }
            }
        }
    }
}

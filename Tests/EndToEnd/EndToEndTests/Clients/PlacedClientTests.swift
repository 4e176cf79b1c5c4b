import Foundation
import KVClient
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `clients of a node that lacks the group of their key` {
        /// Three groups of three replicas on six nodes, so no node hosts every group.
        private let threeGroups = [
            "cluster.shards=12", "placement.shards_per_group=4", "placement.replicas=3", "placement.split_size=0B",
        ]
        private let keys = (100..<160).map { "key-\($0)" }

        private func script(_ name: String) -> String { Programs.root.appending(path: "scripts/lib/\(name)").path }

        @Test(
            .thorough,
            .enabled(if: ForeignClients.hasGRPC && Programs.installed("curl") != nil, "no .build/python, or no curl")
        )
        func `curl, grpcio and redis-py get their usual transcripts from nodes without data`() throws {
            let python = try #require(ForeignClients.python)
            let settings = ["placement.replicas=3", "placement.divide=never"]
            try TestCluster.run(nodes: 5, settings: settings, options: ["--cluster-listeners"]) { cluster in
                for id in ["4", "5"] { try cluster.kvctl("member", "drain", id, "--wait").successfulText() }
                try cluster.expectThreeReplicas(on: [1, 2, 3])
                let (node, other) = (try cluster.node(4), try cluster.node(5))
                let runs = [
                    ("curl.txt", "/bin/sh", "curl_transcript.sh", [node.http, other.http]),
                    ("grpcio.txt", python, "grpcio_transcript.py", [node.grpc, other.grpc]),
                    ("redis-py.txt", python, "redis_py_transcript.py", [node.resp, other.respCluster]),
                ]
                for (page, program, name, ports) in runs {
                    let command = try Command.run(program, [script(name)] + ports.map(String.init), within: 180)
                    try Transcript.expect(command.successfulText(), isAs: page)
                    #expect(try RESPConnection(port: node.resp).ask("FLUSHALL") == .ok)
                }
                let files = ForeignClients.exampleFiles
                try ForeignClients.expectExamples(Command.run(python, [files[0], "\(node.resp)", files[1]]))
            }
        }

        @Test func `each of six nodes serves the keys of all three groups`() throws {
            try TestCluster.run(nodes: 6, settings: threeGroups) { cluster in
                let placement = try cluster.waitForRest { $0.groups.count == 3 }
                #expect(placement.nodes.allSatisfy { $0.replicas < 3 })
                for node in cluster.nodes {
                    try useRESP(node)
                    try useHTTP(node)
                    try useLibrary(node)
                    try useKVCtl(node, cluster)
                }
                try repeatWritesInSession(cluster)
                try cluster.expectEqualReplicas(askingNode: 6)
            }
        }

        private func useRESP(_ node: TestCluster.Node) throws {
            let connection = try RESPConnection(port: node.resp)
            let value = "resp \(node.id)"
            for key in keys { try #require(try connection.ask("SET", key, value) == .ok) }
            #expect(try connection.ask("WAIT", "1", "0") == .number(1))
            #expect(try connection.ask("DBSIZE") == .number(Int64(keys.count)))
            let readAll = (["MGET"] + keys).map { Array($0.utf8) }
            let values = RESPConnection.Answer.list(keys.map { _ in .text(value) })
            #expect(try connection.ask(readAll) == values)
            #expect(try connection.ask("READONLY") == .ok)
            #expect(try connection.ask(readAll) == values)
        }

        private func useHTTP(_ node: TestCluster.Node) throws {
            let value = "http \(node.id)"
            let get = { (path: String) in try HTTPExchange.send("GET", "/v1/kv" + path, port: node.http) }
            for key in keys.prefix(12) {
                let put = try HTTPExchange.send("PUT", "/v1/kv/\(key)", port: node.http, body: Array(value.utf8))
                #expect(put.status == 200, "\(put.text)")
                #expect(try get("/\(key)").text == value)
                try #require(try Poll.until(20) { try get("/\(key)?consistency=stale").text == value })
            }
            let items = try get("?prefix=key-&reverse=true&limit=25").object["items"] as? [[String: Any]]
            #expect(items?.compactMap { $0["keyUtf8"] as? String } == keys.suffix(25).reversed())
        }

        private func useLibrary(_ node: TestCluster.Node) throws {
            let client = KVClient(
                .init(
                    endpoints: [Endpoint(host: "127.0.0.1", port: node.resp)],
                    httpEndpoints: [Endpoint(host: "127.0.0.1", port: node.http)]
                )
            )
            try waiting { [keys] in
                for key in keys.prefix(12) {
                    try await client.put(key, "41")
                    #expect(try await client.increment(key) == 42)
                    #expect(try await client.getVersioned(Array(key.utf8))?.value == Array("42".utf8))
                }
                var listed: [String] = []
                var cursor: String?
                repeat {
                    let page = try await client.scan(ScanQuery(pageSize: 7), cursor: cursor)
                    listed += page.rows.map { String(decoding: $0.key, as: UTF8.self) }
                    cursor = page.cursor
                } while cursor != nil
                #expect(listed == keys)
                await client.shutdown()
            }
        }

        private func useKVCtl(_ node: TestCluster.Node, _ cluster: TestCluster) throws {
            let records = keys.map { "\($0)\t\(node.id)\n" }.joined()
            try cluster.kvctl("import", "-", node: node.id, input: Array(records.utf8)).successfulText()
            #expect(try cluster.kvctl("export", "--format", "tsv", node: node.id).successfulText() == records)
        }

        /// Expects that a write takes effect once although it is sent to every node.
        private func repeatWritesInSession(_ cluster: TestCluster) throws {
            let connections = try cluster.nodes.map { try RESPConnection(port: $0.resp) }
            guard case .number(let session) = try connections[0].ask("KV.SESSION", "OPEN", "600000") else {
                throw Socket.Failure(description: "KV.SESSION OPEN returned no session")
            }
            for sequence in (1...12).map(String.init) {
                for connection in connections {
                    let answer = try connection.ask("KV.SESSION", "DO", "\(session)", sequence, "1", "INCR", sequence)
                    #expect(answer == .number(1))
                }
            }
        }

        @Test(
            .thorough,
            .enabled(
                if: ![ForeignClients.python, ForeignClients.redisCLI, ForeignClients.redisBenchmark].contains(nil),
                "no .build/python, redis-cli or redis-benchmark"
            )
        )
        func `clients of Redis Cluster work with six nodes and three groups`() throws {
            let (python, cli) = (try #require(ForeignClients.python), try #require(ForeignClients.redisCLI))
            let benchmark = try #require(ForeignClients.redisBenchmark)
            try TestCluster.run(nodes: 6, settings: threeGroups, options: ["--cluster-listeners"]) { cluster in
                let group = try cluster.waitForRest { $0.groups.count == 3 }.groups[0]
                let ports = try cluster.clusterPorts().values.sorted().map(String.init)
                for port in ports {
                    let input = Array(keys.map { "SET \($0) at-\(port)\nGET \($0)\n" }.joined().utf8)
                    let answers = try Command.run(cli, ["-c", "-p", port], input: input).successfulText()
                    #expect(answers.split(separator: "\n").count { $0 == "at-\(port)" } == keys.count, "\(answers)")
                    let check = try Command.run(cli, ["--cluster", "check", "127.0.0.1:\(port)"]).successfulText()
                    for finding in ["\(keys.count) keys in 3 masters", "All nodes agree", "All 16384 slots covered"] {
                        #expect(check.contains(finding), "\(check)")
                    }
                }

                let tests = ["--cluster", "-p", ports[5], "-t", "set,get,incr,mset", "-n", "600", "-c", "12", "--csv"]
                let figures = try Command.run(benchmark, tests)
                #expect(try figures.successfulText().contains("\"MSET (10 keys)\""))
                #expect(!figures.everything.contains("Error"), "\(figures.everything)")

                let source = try #require(group.leader)
                let target = try #require(cluster.nodes.first { !group.nodes.contains("\($0.id)") })
                // The driver may spread the leaders again after the move.
                let move = """
                    "$0" group move \(group.id) --from \(source) --to \(target.id) --wait && "$0" placement status --wait
                    """
                let arguments = [script("redis_py_cluster.py"), ports[0], "/bin/sh", "-c", move, Programs.kvctl]
                try Command.run(python, arguments, environment: cluster.environment, within: 120).successfulText()
            }
        }
    }
}

import Foundation
import KVBase
import KVHistoryClient
import KVRequests
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `shards that split` {
        private static let keys = (0..<40).map { "user:\($0)" }.sorted()

        @Test func `clients notice nothing, also after all nodes are killed`() throws {
            try TestCluster.run(settings: ["cluster.shards=2"]) { cluster in
                try #require(try Poll.until(30) { try cluster.kvctl("changes", "keep").code == 0 })
                let (first, second) = (try cluster.node(1), try cluster.node(2))
                var redis = try RESPConnection(port: first.resp, within: 60)
                let position = try redis.ask("KV.CHANGES", "$").parts[0].plain
                let stream = try EventSource("prefix=late:&from=\(position)", port: second.http)
                try redis.fill()
                for key in Self.keys { try redis.run("SET \(key) v") }
                let session = try redis.ask("KV.SESSION", "OPEN", "600000").plain
                try incrementOnce(in: session, redis, http: first.http)
                let page = try redis.ask("SCAN", "0", "MATCH", "user:*", "COUNT", "7").parts
                try #require(page[0].plain != "0")
                let blocked = try RESPConnection(port: second.resp, within: 60)
                try blocked.send(["BLPOP", "{a}jobs", "0"].map { Array($0.utf8) })
                try #require(Poll.until(30) { metric("kv_blocked_clients", of: second) == 1 })
                let contents = try redis.contents()
                try redis.run("SET {a}brief v PX 1500")

                for shard in ["0", "1", "3"] { try split(shard, of: cluster) }

                let listed = try cluster.change("shard", "list").matches(of: /slots (\S+)/).map(\.1)
                #expect(listed == ["0-4095", "8192-12287", "4096-8191", "12288-14335", "14336-16383"])
                let ranges = try redis.ask("KV.LEADERS").parts[1].parts.map { try $0.parts.prefix(2).map(\.plain) }
                #expect(ranges == [["0", "16383"]])
                #expect(try finishScan(page, redis) == Self.keys)
                try redis.run("RPUSH {a}jobs one", "MSET late:{a} v late:{b} v late:{c} v")
                #expect(try blocked.answer().parts.map(\.plain) == ["{a}jobs", "one"])
                #expect(try stream.keys(3) == ["late:{a}", "late:{b}", "late:{c}"])
                try redis.run("DEL late:{a} late:{b} late:{c}")
                let isSwept = try Poll.until(30) {
                    try events("{a}brief", after: position, redis).map(\.[0]) == ["set", "expired"]
                }
                #expect(isSwept)

                for restarts in [false, true] {
                    if restarts {
                        cluster.killAll()
                        try cluster.script("start", "--timeout", "60")
                        _ = try cluster.askUntilServed(3, ["DBSIZE"])
                        redis = try RESPConnection(port: cluster.node(3).resp, within: 60)
                    }
                    try incrementOnce(in: session, redis, http: second.http)
                    #expect(try redis.contents() == contents)
                    #expect(try redis.ask("DBSIZE") == .number(Int64(contents.count)))
                    #expect(try events("user:", after: position, redis).map(\.[1]).sorted() == Self.keys)
                }
                try cluster.expectEqualReplicas(askingNode: 1)
            }
        }

        @Test func `the client library keeps writing and reading without an error`() throws {
            try TestCluster.run(settings: ["cluster.shards=1"]) { cluster in
                let load = ClientLoad(users: 2, ports: cluster.nodes.map(\.resp), httpPorts: cluster.nodes.map(\.http))
                defer { load.stop() }
                for shard in [nil, "0", "1"] {
                    if let shard { try split(shard, of: cluster) }
                    let before = load.requests
                    #expect(Poll.until(30) { load.requests > before + 100 })
                }
                #expect(load.failures == [])
            }
        }

        @Test func `a repeated request splits once, and impossible splits are refused`() throws {
            try TestCluster.run(nodes: 1, settings: ["cluster.shards=16"]) { cluster in
                func post(_ body: String) throws -> HTTPExchange {
                    try HTTPExchange.send(
                        "POST",
                        "/admin/v1/shards/splits",
                        port: cluster.node(1).http,
                        body: Array(body.utf8)
                    )
                }
                try split("0", of: cluster)
                #expect(try post(#"{"shard":0,"cut":512}"#).object["newShard"] as? String == "16")
                #expect(try post(#"{"shard":0,"cut":100}"#).status == 409)
                for body in ["{}", #"{"shard":"x"}"#, #"{"shard":0,"cut":16384}"#, #"{"shard":0,"group":1}"#] {
                    #expect(try post(body).status == 400, "\(body)")
                }
                let unknown = try cluster.kvctl("shard", "split", "17")
                #expect(unknown.code == 5 && unknown.errors.contains("there is no shard 17"), "\(unknown.everything)")
                for _ in 0..<9 { try split("0", of: cluster) }
                let single = try cluster.kvctl("shard", "split", "0")
                #expect(single.code != 0 && single.errors.contains("has only one slot"), "\(single.everything)")
            }
        }

        @Test func `positions of the greatest number of shards fit the protocols`() throws {
            func text(step: UInt64) -> String {
                let revisions = (0..<ChangePosition.shardsMax).map { UInt64($0 % 2) * step }
                return ChangePosition(cluster: ClusterID(high: 1, low: 2), revisions: revisions).text
            }
            let (longest, long) = (text(step: 1 << 63), text(step: 1 << 47))
            try TestCluster.run(nodes: 1) { cluster in
                let node = try cluster.node(1)
                // A browser that resumes sends two positions.
                let headers = ["Last-Event-ID": long]
                let answers = [
                    try RESPConnection(port: node.resp).ask("KV.CHANGES", longest).description,
                    try HTTPExchange.send("GET", "/v1/changes/page?from=\(longest)", port: node.http).text,
                    try HTTPExchange.send("GET", "/v1/changes?from=\(long)", port: node.http, headers: headers).text,
                    try cluster.kvctl("watch", "k", "--from", longest).errors,
                ]
                // This error shows that the whole position arrived with a valid checksum.
                for answer in answers {
                    #expect(answer.contains("belongs to another cluster"), "\(answer.prefix(300))")
                }
            }
        }

        private func split(_ shard: String, of cluster: TestCluster) throws {
            // A split is refused until the cleaning after the shard's previous split has finished.
            _ = try Poll.until(30) { try cluster.kvctl("shard", "split", shard, "--dry-run").code == 0 }
            try cluster.change("shard", "split", shard, "--wait", "--wait-timeout", "60s")
        }

        /// Sends the same increments each time; the tag `b` stays in a lower half, and `a` goes to an upper half twice.
        private func incrementOnce(in session: String, _ redis: RESPConnection, http port: Int) throws {
            for (number, tag) in ["a", "b"].enumerated() {
                let reply = try redis.ask("KV.SESSION", "DO", session, "\(number + 1)", "1", "INCR", "{\(tag)}count")
                #expect(reply == .number(1))
                let headers = ["Idempotency-Key": tag]
                let answer = try HTTPExchange.send("POST", "/v1/kv/\(tag)/increment", port: port, headers: headers)
                #expect(try redis.ask("GET", tag) == .text("1") && answer.status == 200, "\(answer.text)")
            }
        }

        private func finishScan(_ first: [RESPConnection.Answer], _ redis: RESPConnection) throws -> [String] {
            var (page, keys) = (first, try first[1].parts)
            while page[0].plain != "0" {
                page = try redis.ask("SCAN", page[0].plain, "MATCH", "user:*", "COUNT", "7").parts
                keys += try page[1].parts
            }
            return keys.map(\.plain).sorted()
        }

        /// The kind and the key of each change.
        private func events(_ prefix: String, after position: String, _ redis: RESPConnection) throws -> [[String]] {
            try redis.ask("KV.CHANGES", position, "PREFIX", prefix).parts[1].parts.map {
                try $0.parts.prefix(2).map(\.plain)
            }
        }
    }
}

extension RESPConnection.Answer {
    fileprivate var parts: [Self] {
        get throws {
            let parts: [Self]? = if case .list(let parts) = self { parts } else { nil }
            return try #require(parts, "\(self)")
        }
    }
}

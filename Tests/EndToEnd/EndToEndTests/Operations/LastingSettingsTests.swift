import Foundation
import KVHistoryClient
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `lasting settings and users in backups` {
        /// Runs kvctl as `user`, whose password is its name twice, and expects an exit code.
        @discardableResult
        private func kvctl(
            _ cluster: TestCluster,
            _ line: String,
            as user: String? = nil,
            input: String = "",
            exits code: Int32 = 0
        ) throws -> String {
            var environment = cluster.environment
            (environment["KVCTL_USER"], environment["KVCTL_PASSWORD"]) = (user, user.map { $0 + $0 })
            let words = line.split(separator: " ").map(String.init)
            let command = try Command.run(
                Programs.kvctl,
                words,
                input: Array(input.utf8),
                environment: environment,
                within: 60
            )
            try #require(command.code == code, "\(line): \(command.everything)")
            return command.text + command.errors
        }

        private func restore(_ backup: String, into cluster: TestCluster, _ options: String = "") throws {
            cluster.killAll()
            for node in cluster.nodes { try FileManager.default.removeItem(atPath: node.data) }
            let members = cluster.nodes.map { "\($0.id)=127.0.0.1:\($0.peer)=\($0.data)" }.joined(separator: " ")
            let plan = cluster.folder.file("plan.yaml")
            try Data(try kvctl(cluster, "snapshot plan \(options) \(members)").utf8).write(to: plan)
            try kvctl(cluster, "snapshot restore \(backup) --plan \(plan.path)")
            try cluster.script("start")
        }

        @Test func `a user who may only back up saves users, settings and eviction rules`() throws {
            try TestCluster.run(nodes: 1) { cluster in
                let (port, backup) = (try cluster.node(1).resp, cluster.folder.file("backups/one").path)
                #expect(try cluster.askUntilServed(1, ["CONFIG", "SET", "maxmemory-policy", "allkeys-lru"]) == .ok)
                try kvctl(cluster, "put k v")
                try kvctl(cluster, "config set --persist limits.watched_keys 1")
                try kvctl(cluster, "user add root --admin", input: "rootroot\n")
                try kvctl(cluster, "user add saver --backup", input: "saversaver\n")
                try kvctl(cluster, "auth enable")
                try kvctl(cluster, "snapshot save \(cluster.folder.file("backups").path) --name one", as: "saver")
                try kvctl(cluster, "snapshot log \(backup)", as: "saver")
                let saver = try RESPConnection(port: port, within: 30)
                #expect(try saver.ask("AUTH", "saver", "saversaver") == .ok)
                #expect("\(try saver.ask("GET", "k"))".hasPrefix("-NOPERM"))
                #expect(try kvctl(cluster, "snapshot inspect \(backup)").contains("2 users, 0 tokens, logins required"))

                try restore(backup, into: cluster)
                let client = try RESPConnection(port: port, within: 30)
                #expect("\(try client.ask("GET", "k"))".hasPrefix("-NOAUTH"))
                #expect(try client.ask("AUTH", "root", "rootroot") == .ok)
                #expect("\(try client.ask("WATCH", "a", "b"))".contains("at most 1 keys"))
                #expect("\(try client.ask("CONFIG", "GET", "maxmemory-policy"))".contains("allkeys-lru"))
                #expect(try kvctl(cluster, "user list", as: "root").contains("saver  backup"))

                try restore(backup, into: cluster, "--without-users")
                #expect(try kvctl(cluster, "user list") == "no users\n")
                #expect(try kvctl(cluster, "config show limits.watched").contains("1  (stored in the cluster)"))

                try FileManager.default.removeItem(atPath: backup + "/cluster.state")
                #expect(try kvctl(cluster, "snapshot verify \(backup)", exits: 9).contains("cluster.state is missing"))
            }
        }

        @Test(.thorough) func `a stored value survives a crash, and a node that cannot use it says so`() throws {
            try TestCluster.run { cluster in
                try kvctl(cluster, "config set --persist raft.heartbeat 60ms", exits: 5)
                try kvctl(cluster, "config set --persist log.retain.bytes 4GiB", exits: 2)
                try kvctl(cluster, "config set storage.l0.slow_at 9")
                try kvctl(cluster, "config set --persist storage.l0.slow_at 12")
                #expect(!(try kvctl(cluster, "config show storage.l0.slow_at").contains("changed while running")))

                cluster.killAll()
                let file = URL(filePath: try cluster.node(3).config)
                try (Data(contentsOf: file) + Data("storage: {l0: {stop_at: 10}}\n".utf8)).write(to: file)
                try cluster.script("start")
                try #require(
                    Poll.until(30) { (try? kvctl(cluster, "alarm", exits: 6))?.contains("setting_refused") == true }
                )
                let shown = try Poll.result(30) {
                    try kvctl(cluster, "config show storage.l0.slow_at")
                } until: {
                    $0.ranges(of: "12  (stored in the cluster)").count == 2
                }
                #expect(shown.ranges(of: "12  (stored in the cluster)").count == 2, "\(shown)")
                #expect(shown.contains("the cluster's 12 is refused") && shown.contains("the nodes differ in"))

                let address = try cluster.join(4)
                try kvctl(cluster, "member add 4 \(address) --wait")
                // A new member opens its listeners shortly after it has been added.
                let newest = { (try? cluster.kvctl("config", "show", "storage.l0", node: 4).everything) ?? "" }
                #expect(Poll.until(30) { newest().contains("12  (stored") }, "\(newest())")

                let unset = try kvctl(cluster, "config unset storage.l0.slow_at")
                #expect(unset.components(separatedBy: "is 8 (default)").count == 5, "\(unset)")
                #expect(try Poll.until(30) { try !cluster.kvctl("alarm").text.contains("setting_refused") })
            }
        }

        @Test(.thorough) func `changed settings reach the listeners and the threads`() throws {
            try TestCluster.run(nodes: 1, settings: ["logging.slow_request=0ms"]) { cluster in
                let node = try cluster.node(1)
                let client = try RESPConnection(port: node.resp, within: 30)
                try kvctl(cluster, "config set logging.slow_request 1ms")
                _ = try client.ask("EVAL", "for i = 1, 5000000 do end", "1", "slow-script")
                #expect(try kvctl(cluster, "slow").contains("slow-script"))

                try kvctl(cluster, "config set storage.threads.background 5")
                let pid = try String(contentsOf: cluster.folder.file("n1.pid"), encoding: .utf8).filter(\.isNumber)
                let hasThread = Poll.until(30) {
                    let tasks = (try? FileManager.default.contentsOfDirectory(atPath: "/proc/\(pid)/task")) ?? []
                    return tasks.contains {
                        (try? String(contentsOfFile: "/proc/\(pid)/task/\($0)/comm", encoding: .utf8))
                            == "background-4\n"
                    }
                }
                #expect(hasThread)

                // With the default timeouts, each of these connections would outlast its socket's 20-second wait.
                let idle = try Socket(port: node.resp, within: 20)
                try kvctl(cluster, "config set http.body_timeout 100ms")
                let unfinished = ["Content-Length": "9"]
                #expect(
                    try HTTPExchange.send("PUT", "/v1/kv/k", port: node.http, headers: unfinished, within: 20).status
                        == 408
                )
                try kvctl(cluster, "config set resp.idle_timeout 100ms")
                #expect(try idle.readToEnd().isEmpty)
                try kvctl(cluster, "config set http.idle_timeout 1s")
                #expect(try Socket(port: node.http, within: 20).readToEnd().isEmpty)
            }
        }

        @Test(.thorough) func `the log shrinks, and a running snapshot speeds up, without a restart`() throws {
            let settings = ["log.segment_bytes=1MiB", "peer.bulk_bytes_per_second=64KiB"]
            try TestCluster.run(settings: settings) { cluster in
                try cluster.script("kill", "3")
                // The value must not compress.
                let noise = sequence(first: UInt64(1)) { $0 &* 6_364_136_223_846_793_005 &+ 1 }
                let value = noise.prefix(1 << 20).map { UInt8($0 >> 56) }
                for number in 0..<24 {
                    _ = try cluster.askUntilServed(1, bytes: [Array("SET".utf8), [UInt8(number)], value])
                }
                for id in [1, 2] {
                    #expect(try cluster.kvctl("config", "set", "log.retain.bytes", "2MiB", node: id).code == 0)
                    let port = try cluster.node(id).http
                    let hasShrunk = Poll.until(60) {
                        let status = try? HTTPExchange.send("GET", "/status", port: port)
                        let group = (status?.object["groups"] as? [[String: Any]])?.first
                        return Int("\(group?["logBytes"] ?? "")") ?? .max < 4 << 20
                    }
                    #expect(hasShrunk)
                }
                // At the configured rate, the snapshot would take six minutes.
                try cluster.script("start", "3", "--no-wait")
                try #require(Poll.until(30) { (cluster.log(1) + cluster.log(2)).contains("sending a snapshot") })
                // Exit code 7 says that the starting node has not confirmed the value yet.
                let set = try cluster.kvctl("config", "set", "--persist", "peer.bulk_bytes_per_second", "1GiB")
                try #require([0, 7].contains(set.code), "\(set.everything)")
                try cluster.waitCaughtUp()
            }
        }
    }
}

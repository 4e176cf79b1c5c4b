import Foundation
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `administration through one node` {
        /// Runs `body` on a cluster in which only node 1 advertises working addresses, and node 1 leads no group.
        private static func throughFollower(
            _ body: (SecureCluster, _ run: (String) throws -> Command) throws -> Void
        ) throws {
            try SecureCluster.run { cluster in
                let closed = try TakenPort.free(4).map { "127.0.0.1:\($0)" }
                for id in [2, 3] {
                    cluster.stop(id)
                    let settings = ["http.advertise=\(closed[id - 2])", "resp.advertise=\(closed[id])"]
                    try cluster.start(id, settings.flatMap { ["--set", $0] })
                    try cluster.waitReady()
                }
                var environment = try cluster.environment
                environment["KVCTL_ENDPOINTS"] = "127.0.0.1:\(cluster.nodes[0].resp)"
                environment["KVCTL_HTTP_ENDPOINTS"] = "127.0.0.1:\(cluster.nodes[0].http)"
                func run(_ line: String) throws -> Command {
                    let words = line.split(separator: " ").map(String.init) + ["--timeout", "20s"]
                    return try Command.run(Programs.kvctl, words, environment: environment, within: 90)
                }
                try #require(Poll.until(30) { try run("placement pause").code == 0 })
                try #require(Poll.until(30) { try run("member transfer-leader --to 2").code == 0 })
                try body(cluster, run)
            }
        }

        @Test(.thorough) func `digest is incomplete while a member is down`() throws {
            try TestCluster.run(nodes: 3) { cluster in
                try cluster.expectEqualReplicas(askingNode: 1)
                try cluster.script("kill", "3")
                let digest = try cluster.kvctl("digest", node: 1)
                #expect(digest.code == 7 && digest.text.contains("INCOMPLETE"), "\(digest.everything)")
            }
        }

        @Test(.long) func `every command works`() throws {
            try Self.throughFollower { cluster, run in
                let (folder, absent) = (cluster.folder.url.path, try TakenPort.free(1)[0])
                for line in ["digest", "slow", "alarm list"] {
                    var text = ""
                    let coversAll = try Poll.until(30) {
                        let command = try run(line)
                        text = command.everything
                        let lines = command.text.split(separator: "\n").filter { $0.hasPrefix("127.0.0.1:") }
                        return Set(lines.map { $0.prefix { $0 != " " } }).count == 3 && command.errors.isEmpty
                    }
                    #expect(coversAll, "\(line): \(text)")
                }
                for line in [
                    "member list", "group list", "group show 1", "shard list", "shard show 1", "locate a",
                    "log-level info", "config show logging", "config set logging.level info", "compact",
                    "debug bundle --to \(folder)/bundle.tar", "changes keep --time 1h", "changes status", "changes off",
                    "user add app --no-password", "user grant app rw app/", "user revoke app app/", "user admin app on",
                    "user token app", "user remove app", "auth enable", "auth status", "placement status",
                    "placement plan", "placement on", "placement divide --yes", "group pin 1", "group unpin 1",
                    "snapshot save \(folder)/backups", "group add --yes", "shard move 1 --to 2 --wait",
                    "shard rebalance --plan", "shard join 2 --dry-run", "shard leave 2 --wait", "group remove 2",
                    "member add 4 127.0.0.1:\(absent) --learner", "member remove 4",
                ] {
                    let command = try run(line)
                    #expect(command.code == 0, "\(line): \(command.everything)")
                }
                // Only the leader of group 0 can give these refusals.
                for line in [
                    "group recover 1 --dry-run", "group move 1 --from 3 --to 9", "member drain 9", "member promote 9",
                    "member replace 9 10 127.0.0.1:\(absent)",
                ] {
                    let command = try run(line)
                    #expect([1, 5].contains(command.code), "\(line): \(command.everything)")
                    #expect(!command.errors.contains("not_leader"), "\(line): \(command.everything)")
                }
            }
        }

        @Test(.thorough) func `works and is audited, even if no other node can be reached`() throws {
            try SecureCluster.run { cluster in
                for (id, closedPort) in zip([2, 3], try TakenPort.free(2)) {
                    cluster.stop(id)
                    try cluster.start(id, ["--set", "http.advertise=127.0.0.1:\(closedPort)"])
                    try cluster.waitReady()
                }
                var environment = try cluster.environment
                environment["KVCTL_HTTP_ENDPOINTS"] = "127.0.0.1:\(cluster.nodes[0].http)"
                func run(_ line: String, input: String = "", with more: [String: String] = [:]) throws -> Command {
                    let words = line.split(separator: " ").map(String.init) + ["--timeout", "20s"]
                    return try Command.run(
                        Programs.kvctl,
                        words,
                        input: Array(input.utf8),
                        environment: environment.merging(more) { $1 }
                    )
                }
                try #require(Poll.until(30) { try run("placement pause").code == 0 })
                try #require(Poll.until(30) { try run("member transfer-leader --to 2").code == 0 })
                try run("user add app --grant r:a\u{1b}\nb", input: "first-secret").successfulText()
                #expect(try run("user list").text.contains(#"app  r:a\x1b\x0ab"#))
                var app = ["KVCTL_USER": "app", "KVCTL_PASSWORD": "first-secret"]
                try run("user passwd app", input: "second-secret", with: app).successfulText()
                let backups = cluster.folder.file("backups").path
                for line in [
                    "placement resume --dry-run", "snapshot save \(backups) --from 3",
                    "snapshot log \(backups) --latest",
                ] {
                    try run(line).successfulText()
                    #expect(try run(line, with: app).code == 8, "\(line)")
                }
                app["KVCTL_PASSWORD"] = "second-secret"
                #expect(try run("user admin app on", with: app).code == 8)
                let (name, password) = try cluster.administrator
                let (relay, login) = ("/admin/v1/members/2/relay", ["-u", "\(name):\(password)"])
                #expect(try cluster.curl(1, ["-u", "app:second-secret"], relay + "/status") == "403")
                for path in ["/v1/kv", relay + "/status"] { #expect(try cluster.curl(1, login, relay + path) == "404") }
                _ = try cluster.redis(
                    1,
                    user: name,
                    password: password,
                    ["CONFIG", "SET", "maxmemory", "1gb", "requirepass", "x-secret"]
                )
                #expect(try Poll.until(30) { try run("status").code == 0 })
                try run("member stop 3").successfulText()

                let log = cluster.nodes.map { cluster.log($0.id) }.joined()
                let lines = log.split(separator: "\n").filter { $0.contains(" audit ") }
                for words in [
                    ["change=resume", "dry_run=true"], ["change=pause"], ["/password", "forwarded_by=1", "user=app"],
                    ["is=true", "status=403"], ["CONFIG SET", "maxmemory 1gb"],
                ] {
                    #expect(lines.contains { line in words.allSatisfy { line.contains($0) } }, "\(words)")
                }
                #expect(!log.contains("-secret"))
            }
        }
    }
}

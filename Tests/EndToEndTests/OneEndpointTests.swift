import Foundation
import KVTestSets
import Testing

extension EndToEnd {
    @Suite struct `administration through one node` {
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

import Foundation
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite(.needs("openssl", "curl", "redis-cli"))
    struct `a cluster that is closed to others` {
        @Test func `serves its users over TLS, each its own keys, on every node and through every way in`() throws {
            try SecureCluster.run { cluster in
                let (name, password) = try cluster.administrator
                // Clients are refused if they send no credentials, send a wrong password, or do not use TLS.
                #expect(try cluster.redis(1, ["GET", "app/1"]).contains("NOAUTH"))
                #expect(try cluster.redis(1, user: name, password: "wrong-one", ["PING"]).contains("WRONGPASS"))
                #expect(try cluster.curl(1, [], "/v1/kv/app") == "401")
                #expect(try cluster.curl(2, ["-u", "\(name):wrong-one"], "/v1/kv/app") == "401")
                let inTheClear = "http://127.0.0.1:\(cluster.nodes[0].http)/livez"
                let clear = try Command.run("/usr/bin/curl", ["-sS", inTheClear])
                #expect(clear.text.contains("this port speaks TLS"), "\(clear.everything)")

                // Container health probes still work.
                let probe = ["--config", cluster.folder.file("n1.yaml").path, "--probe", "readyz"]
                #expect(try Command.run(Programs.kvnode, probe).code == 0)

                // A user created through one node can log in on every node.
                let added = try cluster.kvctl(
                    ["user", "add", "app", "--grant", "rw:app/", "--grant", "r:shared/"],
                    input: "app-password\n"
                )
                #expect(added.code == 0, "\(added.everything)")
                for node in cluster.nodes {
                    let isKnown = try Poll.until(30) {
                        try cluster.redis(node.id, user: "app", password: "app-password", ["PING"]) == "PONG"
                    }
                    #expect(isKnown)
                }
                for node in cluster.nodes {
                    let redis = { try cluster.redis(node.id, user: "app", password: "app-password", $0) }
                    #expect(try redis(["SET", "app/\(node.id)", "v"]) == "OK")
                    #expect(try redis(["SET", "other", "v"]).hasPrefix("NOPERM"))
                    #expect(try redis(["SET", "shared/x", "v"]).hasPrefix("NOPERM"))
                    #expect(try redis(["FLUSHALL"]).hasPrefix("NOPERM"))
                    #expect(try cluster.curl(node.id, ["-u", "app:app-password"], "/v1/kv/other") == "403")
                    #expect(try cluster.curl(node.id, ["-u", "app:app-password"], "/v1/kv/app%2F\(node.id)") == "200")
                    #expect(try cluster.curl(node.id, ["-u", "app:app-password"], "/admin/v1/users") == "403")
                }
                #expect(try cluster.redis(2, user: name, password: password, ["SET", "other", "secret"]) == "OK")
                let keys = try cluster.redis(3, user: "app", password: "app-password", ["KEYS", "*"])
                #expect(keys.split(separator: "\n").sorted() == ["app/1", "app/2", "app/3"])

                // Run kvctl as the user, and without credentials.
                let got = try cluster.kvctl(["get", "app/1"], user: ("app", "app-password"))
                #expect(got.code == 0 && got.text.contains("v"), "\(got.everything)")
                #expect(try cluster.kvctl(["get", "other"], user: ("app", "app-password")).code == 8)
                #expect(try cluster.kvctl(["user", "list"], user: ("app", "app-password")).code == 8)
                #expect(try cluster.kvctl(["get", "app/1"], user: ("app", "wrong-one")).code == 8)
                let listing = try cluster.kvctl(["user", "list"])
                #expect(
                    listing.code == 0 && listing.text.contains("app  rw:app/ r:shared/  password"),
                    "\(listing.everything)"
                )

                // A token works over both HTTP and the Redis protocol.
                let token = try cluster.kvctl(["user", "token", "app"]).text.trimmingCharacters(in: .newlines)
                #expect(token.hasPrefix("kv1."))
                let isKnown = try Poll.until(30) {
                    try cluster.curl(1, ["-H", "Authorization: Bearer \(token)"], "/v1/kv/app%2F1") == "200"
                }
                #expect(isKnown)
                #expect(try cluster.redis(1, user: "app", password: token, ["GET", "app/1"]) == "v")

                // kvctl uses the context's credentials, unless an option or a variable overrides them.
                let contexts = cluster.folder.file("contexts.json")
                try cluster.writeContext(to: contexts)
                func asked(_ words: [String], _ more: [String: String] = [:]) throws -> Command {
                    let environment = more.merging(["KVCTL_CONFIG": contexts.path]) { given, _ in given }
                    return try Command.run(Programs.kvctl, words, environment: environment)
                }
                #expect(try asked(["get", "other"]).text == "secret")
                #expect(try asked(["get", "other"], ["KVCTL_TOKEN": token]).code == 8)
                #expect(try asked(["get", "app/1"], ["KVCTL_TOKEN": token]).text == "v")
                let nobody = try asked(["get", "app/1", "--user", "app"])
                #expect(
                    nobody.code == 2 && nobody.errors.contains("no password was given for user 'app'"),
                    "\(nobody.everything)"
                )

                // A removed user loses access.
                #expect(try cluster.kvctl(["user", "remove", "app"]).code == 0)
                let isGone = try Poll.until(30) {
                    try cluster.redis(3, user: "app", password: "app-password", ["PING"]).contains("WRONGPASS")
                }
                #expect(isGone)
                #expect(try cluster.curl(1, ["-H", "Authorization: Bearer \(token)"], "/v1/kv/app%2F1") == "401")
                // The audit log records who made each change.
                let logs = cluster.nodes.map { cluster.log($0.id) }.joined()
                #expect(logs.contains("audit") && logs.contains("/admin/v1/users/app") && logs.contains("user=\(name)"))
                #expect(logs.contains("authentication failed") && logs.contains("user=app"))
                #expect(logs.contains("user=unknown"))
                #expect(logs.contains("grants?permissions=rw&prefix=app%2F"))
                for secret in [password, "app-password", token] { #expect(!logs.contains(secret)) }
            }
        }

        @Test(.thorough) func `lets nobody in through the port for nodes who has no certificate of the authority`()
            throws
        {
            try SecureCluster.run { cluster in
                let peer = "127.0.0.1:\(cluster.nodes[0].peer)"
                // A plaintext peer handshake only gets the connection closed.
                let socket = try Socket(port: cluster.nodes[0].peer)
                try socket.send(Array("KVPEER\u{1}\u{0}".utf8) + Array(repeating: 0, count: 64))
                #expect(!String(decoding: try socket.readToEnd(), as: UTF8.self).contains("kv"))
                // TLS without a client certificate, which the server requires.
                let bare = try Command.run(
                    "/usr/bin/openssl",
                    ["s_client", "-connect", peer, "-CAfile", cluster.authority, "-tls1_2"],
                    input: Array("x\n".utf8)
                )
                #expect(bare.code != 0, "\(bare.everything)")
            }
        }

        @Test(.thorough) func `takes renewed certificates over without a restart, and has a way back in`() throws {
            try SecureCluster.run { cluster in
                let (name, password) = try cluster.administrator
                #expect(try cluster.kvctl(["put", "k", "v"]).code == 0)
                let before = try cluster.serial(ofPort: cluster.nodes[0].http)
                try cluster.renewCertificate(1)
                #expect(try Poll.until(30) { try cluster.serial(ofPort: cluster.nodes[0].http) != before })
                #expect(try cluster.redis(1, user: name, password: password, ["GET", "k"]) == "v")
                let metrics = try cluster.page(1, ["-u", "\(name):\(password)"], "/metrics").text
                let ends = try #require(metrics.firstMatch(of: /\nkv_certificate_expiry_timestamp_seconds (\d\S*)/)).1
                #expect(Double(ends).map { Date(timeIntervalSince1970: $0) > .now } == true, "\(ends)")

                // A recovery file on the nodes resets a lost password.
                try Data("\(name):found-again\n".utf8).write(to: cluster.folder.file("way-back"))
                for node in cluster.nodes {
                    cluster.stop(node.id)
                    try cluster.start(node.id, ["--set", "auth.recovery_file=\(cluster.folder.file("way-back").path)"])
                }
                let isIn = try Poll.until(30) {
                    try cluster.redis(2, user: name, password: "found-again", ["GET", "k"]) == "v"
                }
                #expect(isIn)
                #expect(try cluster.redis(2, user: name, password: password, ["PING"]).contains("WRONGPASS"))
            }
        }
    }
}

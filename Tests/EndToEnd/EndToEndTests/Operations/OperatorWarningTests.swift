import Foundation
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `what operators are told` {
        @Test(.thorough) func `checking a configuration refuses a renewal that lost a client's host`() throws {
            try SecureCluster.run { cluster in
                let (certificates, file) = (cluster.folder.file("certs"), cluster.folder.file("n1.yaml").path)
                let advertised = ["--set", "resp.advertise=kv1.example.net:6400"]
                func check() throws -> Command {
                    try Command.run(Programs.kvnode, ["--config", file, "--check-config"] + advertised, within: 20)
                }
                func issue(_ name: String) throws {
                    for file in ["n1.pem", "n1.hosts"] {
                        try? FileManager.default.removeItem(at: certificates.appending(path: file))
                    }
                    let script = Programs.root.appending(path: "scripts/certificates").path
                    try Command.run(script, ["--out", certificates.path, name]).successfulText()
                }
                let neverHad = try check()
                #expect(neverHad.code == 0 && neverHad.errors.contains("warning"), "\(neverHad.everything)")

                cluster.stop(1)
                try issue("n1=kv1.example.net")
                try cluster.start(1, advertised)
                try cluster.waitReady()
                #expect(try check().text == "ok\n")
                try issue("n1")
                #expect(Poll.until(30) { cluster.log(1).contains("could not reload the certificates") })
                let lost = try check()
                #expect(lost.code == 2 && lost.errors.contains("lacks kv1.example.net"), "\(lost.everything)")
            }
        }

        @Test(.thorough) func `slow requests have their user, and a wrong password is named`() throws {
            try SecureCluster.run { cluster in
                cluster.stop(1)
                try cluster.start(1, ["--set", "logging.slow_request=1ms"])
                try cluster.waitReady()
                let (name, password) = try cluster.administrator
                let login = ["-u", "\(name):\(password)"]
                let isShown = try Poll.until(30) {
                    _ = try cluster.curl(1, login + ["-X", "PUT", "-d", "v"], "/v1/kv/slow-key")
                    let overview = try cluster.page(1, login, "/v1/overview").text
                    return overview.contains(#""key":"slow-key","user":"\#(name)""#)
                }
                #expect(isShown)
                #expect(try cluster.kvctl(["slow"]).text.contains("PUT /v1/kv/{key} slow-key  (user \(name)"))

                let words = ["snapshot", "save", cluster.folder.file("backups").path]
                let refused = try cluster.kvctl(words, user: (name, "wrong-password"))
                #expect(refused.code == 8 && !refused.errors.contains("no node answers"), "\(refused.everything)")
            }
        }

        @Test(.thorough) func `a replacement in a zone that is taken names that zone`() throws {
            try TestCluster.run(options: ["--zones", "3"]) { cluster in
                try cluster.waitForRest()
                let address = try cluster.join(4)
                let text = try cluster.kvctl("member", "replace", "3", "4", address, "--wait").successfulText()
                #expect(text.contains("will not survive the loss of zone rack-a"), "\(text)")
            }
        }

        @Test func `INFO counts expired keys, and a long command draws no progress without a terminal`() throws {
            try TestCluster.run(nodes: 1) { cluster in
                _ = try cluster.askUntilServed(1, ["SET", "a", "1", "PX", "1"])
                let client = try RESPConnection(port: cluster.node(1).resp, within: 30)
                let isCounted = try Poll.until(30) {
                    guard case .bulk(let info) = try client.ask("INFO", "stats") else { return false }
                    return String(decoding: info, as: UTF8.self).contains("expired_keys:1\r\n")
                }
                #expect(isCounted)
                let line = "for n in 1 2 3; do echo k$n,v; sleep 1; done | '\(Programs.kvctl)' import - --format csv"
                let imported = try Command.run("/bin/sh", ["-c", line], environment: cluster.environment)
                #expect(imported.code == 0 && !imported.errors.contains("/s"), "\(imported.everything)")
            }
        }
    }
}

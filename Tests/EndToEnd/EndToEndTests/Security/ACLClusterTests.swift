import Foundation
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite(.needs("openssl", "curl", "redis-cli"))
    struct `ACL rules in a cluster` {
        @Test func `hold on every node and protocol as soon as they are set, and after a crash`() throws {
            try SecureCluster.run { cluster in
                let (name, password) = try cluster.administrator
                func admin(_ node: Int, _ line: String) throws -> String {
                    try cluster.redis(node, user: name, password: password, line.split(separator: " ").map(String.init))
                }
                func app(_ node: Int, _ words: String...) throws -> String {
                    try cluster.redis(node, user: "app", password: "app-secret", words)
                }
                func status(_ node: Int, _ method: String, _ path: String) throws -> String {
                    try cluster.curl(node, ["-u", "app:app-secret", "-X", method], path)
                }
                let script = "redis.call('SADD', KEYS[1], 1) return redis.call('DEL', KEYS[1])"

                // Each node takes a change, whichever of them leads, and the next node already obeys it.
                for node in 1...3 {
                    let next = node % 3 + 1
                    #expect(try admin(node, "ACL SETUSER app reset on >app-secret ~a\(node)? +@all -del") == "OK")
                    #expect(try app(next, "SET", "a\(node)x", "v") == "OK")
                    #expect(try app(next, "GET", "a\(next)x").hasPrefix("NOPERM"))
                    #expect(try app(next, "EVAL", script, "1", "a\(node)s").contains("ACL failure in script"))
                    #expect(try status(next, "GET", "/v1/kv/a\(node)x") == "200")
                    #expect(try status(next, "DELETE", "/v1/kv/a\(node)x") == "403")
                    #expect(try status(next, "GET", "/admin/v1/users") == "403")
                    #expect(cluster.log(node).contains("app reset on >(hidden) ~a\(node)? +@all -del"))
                }
                #expect(try admin(1, "ACL DELUSER app \(name)").contains("administrator"))

                let file = "\u{feff}# users\r\nuser one on nopass\r\n\r\nuser default on nopass ~* &* +@all\r\n"
                let refused = try cluster.kvctl(["user", "import", "-"], input: file)
                #expect(refused.code != 0 && refused.errors.contains("requires logins"), "\(refused.everything)")
                #expect(try admin(2, "ACL USERS") == "\(name)\napp")
                let imported = try cluster.kvctl(
                    ["user", "import", "-"],
                    input: file.replacing("default on", with: "two on")
                )
                #expect(imported.text == "imported 2 users: one two\ntwo  administrator\n", "\(imported.everything)")
                #expect(try admin(3, "ACL DELUSER one two three") == "2")
                #expect(try cluster.kvctl(["user", "set", "app", "on -set"]).code == 0)

                cluster.killAll()
                for node in cluster.nodes { try cluster.start(node.id) }
                try cluster.waitReady()
                let rules = "app  on sanitize-payload ~a3? resetchannels +@all -del -set  password"
                #expect(try Poll.until(30) { try cluster.kvctl(["user", "list"]).text.contains(rules) })
                #expect(try app(1, "GET", "a3x") == "v")
                for (rule, warns) in [("+select", false), ("-select", true)] {
                    #expect(try admin(1, "ACL SETUSER app \(rule)") == "OK")
                    let export = try cluster.kvctl(["export"], user: ("app", "app-secret"))
                    #expect(export.text.contains("a3x") && export.errors.contains("only database 0") == warns)
                }
                #expect(!cluster.nodes.contains { cluster.log($0.id).contains("app-secret") })
            }
        }
    }
}

import Foundation
import Testing

extension EndToEnd {
    /// `scripts/check-etcd snapshot` compares larger, random keyspaces.
    @Suite(.needs("etcd", "etcdctl")) struct `snapshots of etcd` {
        @discardableResult
        private func etcdctl(_ port: Int, _ words: String...) throws -> String {
            let options = ["--endpoints=127.0.0.1:\(port)", "--dial-timeout=60s", "--command-timeout=60s"]
            return try Command.run(#require(Programs.installed("etcdctl")), options + words).successfulText()
        }

        /// The keys with their revisions, versions and leases, and the revision of the store.
        private func content(at port: Int) throws -> (keys: NSArray?, revision: Int?) {
            let text = try etcdctl(port, "get", "--prefix", "", "-w", "json")
            let answer = try JSONSerialization.jsonObject(with: Data(text.utf8)) as? [String: Any]
            let keys = (answer?["kvs"] as? [Any]).map { NSArray(array: $0) }
            return (keys, (answer?["header"] as? [String: Any])?["revision"] as? Int)
        }

        private func startEtcd(from file: String, in folder: TemporaryFolder) throws -> (BackgroundProgram, port: Int) {
            let ports = try TakenPort.free(2)
            let (client, peer) = ("http://127.0.0.1:\(ports[0])", "http://127.0.0.1:\(ports[1])")
            let member = [
                "--name=e", "--data-dir=\(folder.file("etcd").path)", "--initial-cluster=e=\(peer)",
                "--initial-advertise-peer-urls=\(peer)",
            ]
            let tool = try #require(Programs.installed("etcdutl") ?? Programs.installed("etcdctl"))
            for words in [["status", file], ["restore", file] + member] {
                _ = try Command.run(tool, ["snapshot"] + words).successfulText()
            }
            let listeners = [
                "--listen-client-urls=\(client)", "--advertise-client-urls=\(client)", "--listen-peer-urls=\(peer)",
            ]
            let program = try #require(Programs.installed("etcd"))
            return (try BackgroundProgram(program, member + listeners, environment: [:], in: folder), ports[0])
        }

        @Test func `etcd restores what etcdctl saved from kv, and kv imports that etcd's database`() throws {
            try TestCluster.run(nodes: 1, settings: ["cluster.shards=2"], options: ["--etcd"]) { cluster in
                let (kv, file) = (try cluster.node(1).etcd, cluster.folder.file("kv.db"))
                let lease = String(try etcdctl(kv, "lease", "grant", "9000").split(separator: " ")[1])
                for key in ["a", "gone", "a"] { try etcdctl(kv, "put", key, "1", "--lease", lease) }
                try etcdctl(kv, "del", "gone")
                try etcdctl(kv, "snapshot", "save", file.path)
                let metrics = try HTTPExchange.send("GET", "/metrics", port: cluster.node(1).http, within: 30).text
                #expect(metrics.contains(#"kv_etcd_snapshots_total{outcome="sent"} 1"#))

                let (etcd, port) = try startEtcd(from: file.path, in: cluster.folder)
                defer { etcd.kill() }
                let (saved, restored) = (try content(at: kv), try content(at: port))
                #expect(restored.keys?.count == 1 && restored.keys == saved.keys && restored.revision == 5)
                #expect(try etcdctl(port, "lease", "timetolive", lease, "--keys").contains("attached keys([a])"))
                try etcdctl(port, "put", "b", "2")
                etcd.signal(SIGTERM)
                _ = try etcd.exitCode()

                try Data(contentsOf: file).dropLast(100).write(to: file)
                let refused = try cluster.kvctl("etcd", "import", file.path, "--keyspace", "1")
                #expect(refused.code == 9 && refused.errors.contains("kv.db is truncated"))
                #expect(try cluster.kvctl("etcd", "status", "--keyspace", "1").text.contains("not in use"))
                let database = cluster.folder.file("etcd/member/snap/db").path
                let unchecked = try cluster.kvctl("etcd", "import", database, "--keyspace", "1")
                #expect(unchecked.code == 1 && unchecked.errors.contains("has no hash"))
                let imported = try cluster.kvctl("etcd", "import", database, "--keyspace", "1", "--force")
                #expect(try imported.successfulText().contains("2 keys and 1 lease"))
                #expect(imported.text.contains("the source's revision 6"))
            }
        }
    }
}

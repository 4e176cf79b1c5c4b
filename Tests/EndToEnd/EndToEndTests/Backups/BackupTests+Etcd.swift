import Foundation
import KVTestSupport
import Testing

extension EndToEnd.`backups of a cluster` {
    /// Imports the keys `/a/1` and `/b` into keyspace 1, from a fake etcd.
    private func importKeyspace(into cluster: TestCluster) throws {
        let keys = ["L2EvMQ==", "L2I="].map {
            #"{"key":"\#($0)","value":"dg==","create_revision":"2","mod_revision":"5","version":"3","lease":"255"}"#
        }
        let pages = [
            "POST /v3/kv/range": #"{"header":{"revision":"9"},"count":"2","kvs":[\#(keys.joined(separator: ","))]}"#,
            "POST /v3/lease/leases": #"{"leases":[{"ID":"255"}]}"#,
            "POST /v3/lease/timetolive": #"{"grantedTTL":"86400"}"#,
        ]
        let etcd = try FakeNode(pages: pages.mapValues { FakeNode.Page(200, $0) }, words: [])
        defer { etcd.stop() }
        let source = "127.0.0.1:\(etcd.http)"
        let first = try succeed(cluster.kvctl("etcd", "import", "--from", source, "--keyspace", "1"))
        #expect(first.text.contains("2 keys and 1 lease") && first.text.contains("open at revision 1000000009"))
        let second = try cluster.kvctl("etcd", "import", "--from", source, "--keyspace", "1")
        #expect(second.code == 5 && second.errors.contains("with --keyspace"))
    }

    @Test func `an imported keyspace is restored at a higher revision`() throws {
        let folder = try TemporaryFolder()
        defer { folder.remove() }
        let (repository, destination) = (folder.file("r").path, folder.file("scheduled").path)
        try TestCluster.run(nodes: 1, settings: ["cluster.shards=2"]) { cluster in
            try importKeyspace(into: cluster)
            let older = try HTTPExchange.send("POST", "/admin/v1/snapshots", port: cluster.node(1).http, within: 30)
            #expect(older.status == 400 && "\(older.object)".contains("has an etcd keyspace"))
            for name in ["dump.rdb", "dump.jsonl"] {
                let export = try succeed(cluster.kvctl("export", folder.file(name).path))
                #expect(export.errors.contains("etcd keyspaces are left out"))
            }

            try succeed(cluster.kvctl("snapshot", "schedule", destination, "--wait"))
            let drill = try cluster.kvctl("snapshot", "drill", destination, "--check", "--dir", folder.file("d").path)
            #expect(try succeed(drill).text.contains("etcd keyspace 1: 2 keys"))

            try succeed(cluster.kvctl("snapshot", "save", repository, "--name", "one"))
            try succeed(cluster.kvctl("snapshot", "log", repository + "/one"))
            #expect(
                try String(contentsOfFile: repository + "/one/manifest.json", encoding: .utf8).contains(
                    #""includesEtcd":true"#
                )
            )
            try restore(repository + "/one", into: cluster, folder, "end")
            try cluster.script("start")
            let status = try succeed(cluster.kvctl("etcd", "status", "-o", "json")).text
            let revision = try #require(status.firstMatch(of: /"revision":(\d+)/).flatMap { Int($0.1) }, "\(status)")
            #expect(revision > 1_000_000_009 && status.contains(#""compactedRevision":\#(revision),"#))
            #expect(status.contains(#""keys":2,"#) && status.contains(#""leases":1,"#))
        }
    }

    @Test func `a user browses only the granted keys of an imported keyspace`() throws {
        try TestCluster.run(nodes: 1, settings: ["cluster.shards=2"]) { cluster in
            var headers: [String: String] = [:]
            func send(_ path: String, _ method: String = "GET", body: [UInt8]? = nil) throws -> HTTPExchange {
                try HTTPExchange.send(
                    method,
                    path,
                    port: cluster.node(1).http,
                    headers: headers,
                    body: body,
                    within: 30
                )
            }
            func names(_ query: String) throws -> [String] {
                let entries = try send("/v1/browse?" + query).object["entries"] as? [[String: Any]]
                return try #require(entries).compactMap { ($0["keyUtf8"] ?? $0["folderUtf8"]) as? String }
            }
            try importKeyspace(into: cluster)
            #expect(try names("keyspace=1&prefix=/&delimiter=/") == ["/a/", "/b"])
            #expect(try names("keyspace=0") == [] && names("database=0") == [])
            #expect(try send("/v1/browse?keyspace=2").status == 404)

            try succeed(cluster.kvctl("user", "add", "root", "--admin", "--no-password"))
            #expect(try send("/admin/v1/users/root/password", "PUT", body: Array("a-long-password".utf8)).status == 204)
            try succeed(cluster.kvctl("user", "add", "app", "--no-password"))
            for prefix in ["etcd:1:/b", "/a"] { try succeed(cluster.kvctl("user", "grant", "app", "r", prefix)) }
            let token = try #require(send("/admin/v1/users/app/tokens", "POST").object["token"] as? String)
            try succeed(cluster.kvctl("auth", "enable"))
            headers = ["Authorization": "Bearer \(token)"]
            #expect(try send("/v1/browse/keyspaces").object["keyspaces"] as? [Int] == [1])
            #expect(try names("keyspace=1") == ["/b"])
            let key = try send("/v1/browse/value?keyspace=1&key=/b").object
            #expect(key["value"] as? String == "dg==" && key["modRevision"] as? Int == 5)
            #expect(try send("/v1/browse/value?keyspace=1&key=/a/1").status == 403)
            #expect(try send("/admin/v1/etcd/import", "POST").status == 403)
        }
    }
}

import Foundation
import KVTestSupport
import Testing

extension EndToEnd.`backups of a cluster` {
    @Test func `a schedule outlives its director, and a restored cluster leaves its destination alone`() throws {
        let folder = try TemporaryFolder()
        defer { folder.remove() }
        let destination = folder.file("backups").path
        try TestCluster.run { cluster in
            func status(_ arguments: Command) throws -> [String: Any] {
                let object = try JSONSerialization.jsonObject(with: Data(try succeed(arguments).output))
                return try #require((object as? [String: Any])?["data"] as? [String: Any])
            }
            #expect(try cluster.kvctl("snapshot", "schedule", "--now").errors.contains("no backups are scheduled"))
            let first = try status(cluster.kvctl("snapshot", "schedule", destination + "/", "--wait", "-o", "json"))
            try succeed(cluster.kvctl("snapshot", "schedule", destination, "--keep", "90d"))
            let again = try status(cluster.kvctl("snapshot", "schedule", destination, "-o", "json"))
            #expect((again["schedule"] as? [String: Any])?["retentionSeconds"] as? Int == 90 * 86_400, "\(again)")
            let director = try #require(Int(first["director"] as? String ?? ""))
            try succeed(cluster.kvctl("put", "before", "1"))
            try cluster.script("kill", "\(director)")
            let survivor = director % 3 + 1
            _ = try cluster.askUntilServed(survivor, ["SET", "after", "2"])
            let last = try status(
                cluster.kvctl("snapshot", "schedule", "--now", "--wait", "--timeout", "30s", "-o", "json")
            )
            #expect(last["restorableFrom"] as? String == first["restorableFrom"] as? String, "\(last)")
            #expect((last["backups"] as? [Any])?.count == 2 && last["state"] as? String == "ok", "\(last)")

            try restore(destination, into: cluster, folder, last["restorableUntil"] as? String)
            try cluster.script("start")
            for (key, value) in [("before", "1"), ("after", "2")] {
                #expect(try succeed(cluster.kvctl("get", key)).text == value)
            }
            #expect(try status(cluster.kvctl("snapshot", "status", "-o", "json"))["state"] as? String == "off")
            #expect(try cluster.kvctl("snapshot", "schedule", destination).errors.contains("belongs to cluster"))
        }
    }

    @Test func `a cluster from encrypted backups stores readable ones only on request`() throws {
        let folder = try TemporaryFolder()
        defer { folder.remove() }
        let (old, new, key) = (folder.file("old").path, folder.file("new").path, folder.file("key"))
        try Data((0..<32).map { _ in String(format: "%02x", UInt8.random(in: 0...255)) }.joined().utf8).write(to: key)
        try TestCluster.run { cluster in
            try succeed(cluster.kvctl("snapshot", "schedule", old, "--key-file", key.path, "--wait"))
            #expect(try cluster.kvctl("snapshot", "schedule", new).errors.contains("pass --key-file \(key.path)"))
            let status = try JSONSerialization.jsonObject(
                with: Data(try succeed(cluster.kvctl("snapshot", "status", "-o", "json")).output)
            )
            let until = ((status as? [String: Any])?["data"] as? [String: Any])?["restorableUntil"] as? String
            try restore(old, into: cluster, folder, until, flags: ["--key-file", key.path])
            try cluster.script("start")
            #expect(try cluster.kvctl("snapshot", "schedule", new).errors.contains("--unencrypted"))
            try succeed(cluster.kvctl("snapshot", "schedule", new, "--unencrypted"))
        }
    }
}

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
}

import Foundation
import KVTestSupport
import Testing

extension EndToEnd.`backups of a cluster` {
    @Test func `backups from before and after a split have every key once`() throws {
        let folder = try TemporaryFolder()
        defer { folder.remove() }
        let (repository, destination) = (folder.file("r").path, folder.file("scheduled").path)
        try TestCluster.run(nodes: 1, settings: ["cluster.shards=2"]) { cluster in
            // The tags fall into the four quarters of the slots.
            func write(_ suffix: String) throws {
                for tag in "abcd" { _ = try cluster.askUntilServed(1, ["SET", "{\(tag)}\(suffix)", suffix]) }
            }
            try write("early")
            try succeed(cluster.kvctl("snapshot", "schedule", destination, "--wait"))
            try succeed(cluster.kvctl("snapshot", "save", repository, "--name", "before"))
            try succeed(cluster.kvctl("shard", "split", "0", "--wait"))
            try write("late")
            try succeed(cluster.kvctl("snapshot", "log", repository + "/before"))
            try succeed(cluster.kvctl("snapshot", "save", repository, "--name", "after"))
            try succeed(cluster.kvctl("snapshot", "verify", repository + "/after"))
            let contents = try succeed(cluster.kvctl("snapshot", "inspect", repository + "/after")).text
            #expect(contents.contains("slots 4096-8191"), "\(contents)")
            try succeed(cluster.kvctl("snapshot", "schedule", "--now", "--wait"))
            for (method, path) in [("POST", "snapshots?rounds=true"), ("GET", "log?group=1&from=1")] {
                let older = try HTTPExchange.send(method, "/admin/v1/" + path, port: cluster.node(1).http, within: 30)
                #expect(older.status == 400 && "\(older.object)".contains("has split shards"))
            }
            for source in [repository + "/after", destination] {
                let drill = try cluster.kvctl("snapshot", "drill", source, "--check", "--dir", folder.file("d").path)
                #expect(try succeed(drill).text.contains("database 0: 8 keys"))
            }

            try restore(repository + "/before", into: cluster, folder, "end")
            try cluster.script("start")
            #expect(try cluster.askUntilServed(1, ["DBSIZE"]) == .number(8))
            try succeed(cluster.kvctl("shard", "split", "1", "--wait"))
            #expect(try succeed(cluster.kvctl("get", "{c}late")).text == "late")
        }
    }
}

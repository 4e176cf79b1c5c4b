import Foundation
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `backups and recovery with groups on some of the nodes` {
        private let settings = ["placement.replicas=3", "cluster.shards=8", "placement.split_size=0B"]

        @Test(.thorough) func `six nodes are saved, restored onto four, and survive the loss of two`() throws {
            let folder = try TemporaryFolder()
            defer { folder.remove() }
            let (repository, backup) = (folder.file("r").path, folder.file("r/two").path)
            try TestCluster.run(nodes: 6, settings: settings) { cluster in
                // The driver is still dividing and moving groups.
                try put(cluster, 0..<100)
                try cluster.kvctl("snapshot", "save", repository, "--name", "early").successfulText()
                try cluster.kvctl("snapshot", "verify", repository + "/early").successfulText()
                try cluster.kvctl("placement", "status", "--wait").successfulText()
                try cluster.kvctl("snapshot", "save", repository, "--name", "one", node: 1).successfulText()
                let saved = try cluster.kvctl("snapshot", "save", repository, "--name", "two").successfulText()
                #expect(saved.contains("from nodes") && !saved.contains(" 0 of "), "\(saved)")
                #expect(try cluster.kvctl("snapshot", "save", repository, "--fence").errors.contains("different nodes"))
                try put(cluster, 100..<150)
                try cluster.kvctl("snapshot", "log", backup).successfulText()
                try cluster.kvctl("snapshot", "verify", backup).successfulText()
                try expectKeys(150, cluster)
            }
            try TestCluster.run(nodes: 4, settings: settings) { cluster in
                cluster.killAll()
                for node in cluster.nodes { try FileManager.default.removeItem(atPath: node.data) }
                let members = cluster.nodes.map { "\($0.id)=127.0.0.1:\($0.peer)=\($0.data)" }
                let plan = folder.file("plan.yaml")
                try Data(try Command.run(Programs.kvctl, ["snapshot", "plan"] + members).successfulText().utf8).write(
                    to: plan
                )
                try cluster.kvctl("snapshot", "restore", backup, "--plan", plan.path, "--until", "end").successfulText()
                let groups = try FileManager.default.contentsOfDirectory(atPath: cluster.node(4).data + "/groups")
                #expect(groups.sorted() == ["0", "2", "3", "4"])
                try cluster.script("start")
                try cluster.kvctl("placement", "status", "--wait").successfulText()
                try put(cluster, 150..<170)
                try expectKeys(170, cluster)
                try recoverFromNodesOneAndTwo(cluster, repository)
            }
        }

        private func recoverFromNodesOneAndTwo(_ cluster: TestCluster, _ repository: String) throws {
            for id in ["3", "4"] { try cluster.script("kill", id) }
            try cluster.kvctl("snapshot", "save", repository, "--name", "stale", "--stale").successfulText()
            cluster.killAll()
            let config = try cluster.node(1).config
            #expect(
                try cluster.kvctl("recover", "--config", config).successfulText().contains("can recover only group 0")
            )
            let printed = try cluster.kvctl("recover", "--config", config, "--accept-data-loss").successfulText()
            let ticket = String(try #require(printed.firstMatch(of: /--follow (\S+)/)).1)
            try cluster.kvctl("recover", "--config", cluster.node(2).config, "--follow", ticket).successfulText()
            for id in ["1", "2"] { try cluster.script("start", id, "--no-wait") }
            // Group 3 survives on node 1, and group 4 on node 2.
            try #require(Poll.until(30) { (try? cluster.kvctl("group", "recover", "4", "--dry-run").code) == 0 })
            #expect(try cluster.kvctl("group", "recover", "3").errors.contains("add --accept-data-loss"))
            #expect(try cluster.kvctl("group", "recover", "1", "--accept-data-loss").errors.contains("no recovery"))
            try cluster.kvctl("group", "recover", "3", "--accept-data-loss").successfulText()
            try cluster.kvctl("group", "recover", "4", "--accept-data-loss", "--wait").successfulText()
            for number in 0..<170 {
                #expect(try cluster.askUntilServed(1, ["EXISTS", "key\(number)"]) == .number(1))
            }
        }

        private func put(_ cluster: TestCluster, _ numbers: Range<Int>) throws {
            for number in numbers { _ = try cluster.askUntilServed(1, ["SET", "key\(number)", "value \(number)"]) }
        }

        /// Checks the cluster's key count.
        ///
        /// Only node 1's endpoint is given, so `kvctl digest` must discover the other nodes.
        private func expectKeys(_ count: Int, _ cluster: TestCluster) throws {
            _ = Poll.until(20) { (try? cluster.kvctl("digest", node: 1).code) == 0 }
            let digest = try cluster.kvctl("digest", "-o", "json", node: 1).successfulText()
            #expect(digest.filter { !$0.isWhitespace }.contains("\"keys\":\(count),\"nodes\""), "\(digest)")
        }
    }
}

import Foundation
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `hosts with another history` {
        @Test(.thorough, arguments: TestSet.long.cases([2, 3], [3]))
        func `members that are restored again with the same plan are refused`(again: [Int]) throws {
            try TestCluster.run { cluster in
                let (repository, plan) = (cluster.folder.file("backups").path, cluster.folder.file("plan.yaml"))
                try succeed(cluster.kvctl("snapshot", "save", repository, "--name", "one"))
                let members = cluster.nodes.map { "\($0.id)=127.0.0.1:\($0.peer)=\($0.data)" }
                try Data(try succeed(Command.run(Programs.kvctl, ["snapshot", "plan"] + members)).output).write(
                    to: plan
                )
                func restore(_ ids: [Int]) throws {
                    for id in 1...3 { try cluster.script("kill", "\(id)") }
                    for id in ids {
                        try FileManager.default.removeItem(atPath: cluster.node(id).data)
                        try succeed(
                            cluster.kvctl(
                                "snapshot",
                                "restore",
                                repository + "/one",
                                "--plan",
                                plan.path,
                                "--member",
                                "\(id)"
                            )
                        )
                    }
                }
                try restore([1, 2, 3])
                try cluster.script("start")
                try #require(try cluster.askUntilServed(1, ["SET", "key", "acknowledged"]) == .ok)
                try cluster.waitCaughtUp()

                try restore(again)
                try start([2, 3], cluster)
                try requireAlarm("not_formed", at: again, cluster)
                try start([1], cluster)
                try requireAlarm("this host lost its data", at: again, cluster)

                // Repair the cluster as the alarm advises.
                for id in again { try cluster.script("kill", "\(id)") }
                if again.count == 1 {
                    try succeed(cluster.kvctl("member", "replace", "3", "3", cluster.join(3), "--wait"))
                } else {
                    try recover(1, cluster)
                    try cluster.script("start", "1")
                }
                #expect(try cluster.askUntilServed(1, ["GET", "key"]) == .text("acknowledged"))
            }
        }

        @Test(.thorough)
        func `old hosts take no writes after meeting the recovered cluster, until the operator chooses them`()
            throws
        {
            try TestCluster.run { cluster in
                try recover(1, cluster)
                try #require(try cluster.askUntilServed(2, ["SET", "key", "old side"]) == .ok)
                try cluster.script("start", "1")
                try requireAlarm("superseded:", at: [2, 3], cluster)
                try requireAlarm("cluster_diverged:", at: [1], cluster)
                try expectRefusedWrites(at: [2, 3], cluster)
                #expect(try cluster.askUntilServed(1, ["SET", "key", "new side"]) == .ok)

                let markers = try [2, 3].map { try cluster.node($0).data + "/SUPERSEDED" }
                try #require(Poll.until(20) { markers.allSatisfy(FileManager.default.fileExists) })
                for id in 1...3 { try cluster.script("kill", "\(id)") }
                try start([2, 3], cluster)
                try requireAlarm("superseded:", at: [2, 3], cluster)
                try expectRefusedWrites(at: [2, 3], cluster)

                for id in [2, 3] { try cluster.script("kill", "\(id)") }
                for marker in markers { try FileManager.default.removeItem(atPath: marker) }
                try start([2, 3], cluster)
                try succeed(cluster.kvctl("member", "replace", "1", "1", cluster.join(1), "--wait"))
                #expect(try cluster.askUntilServed(1, ["GET", "key"]) == .text("old side"))
            }
        }

        @Test(.thorough) func `a copy that is recovered for practice does not stop the cluster`() throws {
            try TestCluster.run { cluster in
                let (node, copy) = (try cluster.node(1), cluster.folder.file("copy").path)
                try cluster.script("kill", "1")
                try FileManager.default.copyItem(atPath: node.data, toPath: copy)
                try succeed(
                    Command.run(
                        Programs.kvctl,
                        ["recover", "--config", node.config, "--data-dir", copy, "--accept-data-loss"]
                    )
                )
                let practice = try cluster.launch(1, ["--data-dir", copy, "--peer", "127.0.0.2:\(node.peer)"])
                defer { kill(practice.processIdentifier, SIGKILL) }
                try requireAlarm("cluster_diverged:", at: [2, 3], cluster)
                for id in [2, 3] { #expect(try cluster.askUntilServed(id, ["SET", "key", "value"]) == .ok) }

                // The node with the copied data must not stop the cluster, even if the operator adds its host without
                // wiping it.
                try succeed(cluster.kvctl("member", "add", "4", "127.0.0.2:\(node.peer)", "--learner", node: 2))
                #expect(!Poll.until(3) { status(of: 2, cluster).contains("superseded:") })
                #expect(try cluster.askUntilServed(2, ["SET", "key", "later"]) == .ok)
            }
        }

        @Test func `hosts that were recovered separately say that there are two recovered clusters`() throws {
            try TestCluster.run { cluster in
                try cluster.script("kill", "3")
                try recover(1, cluster)
                try cluster.script("start", "1")
                try requireAlarm("superseded:", at: [2], cluster)
                for id in ["2", "3"] { try succeed(cluster.kvctl("member", "remove", id, "--wait", node: 1)) }
                try recover(2, cluster)
                try cluster.script("start", "2")
                try requireAlarm("two recovered clusters", at: [1, 2], cluster)
                for id in [1, 2] { #expect(!status(of: id, cluster).contains("alone_among_others")) }
            }
        }

        private func recover(_ id: Int, _ cluster: TestCluster) throws {
            try cluster.script("kill", "\(id)")
            try succeed(
                Command.run(Programs.kvctl, ["recover", "--config", cluster.node(id).config, "--accept-data-loss"])
            )
        }

        /// Starts nodes that may never become ready.
        private func start(_ ids: [Int], _ cluster: TestCluster) throws {
            for id in ids { _ = try cluster.tryScript("start", "\(id)", "--timeout", "2") }
        }

        private func status(of id: Int, _ cluster: TestCluster) -> String {
            (try? HTTPExchange.send("GET", "/status", port: cluster.node(id).http).text) ?? ""
        }

        private func requireAlarm(_ text: String, at ids: [Int], _ cluster: TestCluster) throws {
            for id in ids {
                try #require(
                    Poll.until(20) { status(of: id, cluster).contains(text) },
                    "\(text) at node \(id): \(status(of: id, cluster))"
                )
            }
        }

        private func expectRefusedWrites(at ids: [Int], _ cluster: TestCluster) throws {
            for id in ids {
                let answer = try RESPConnection(port: cluster.node(id).resp).ask("SET", "key", "refused")
                #expect("\(answer)".contains("superseded"))
            }
        }

        @discardableResult
        private func succeed(_ command: Command) throws -> Command {
            try #require(command.code == 0, "\(command.everything)")
            return command
        }
    }
}

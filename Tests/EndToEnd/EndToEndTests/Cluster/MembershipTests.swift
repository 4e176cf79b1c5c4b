import Foundation
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `members that come and go` {
        /// Waits until the node logs that it was removed from the cluster.
        private func expectRemoved(_ id: Int, _ cluster: TestCluster) throws {
            #expect(Poll.until(20) { cluster.log(id, bytes: 100_000).contains("was removed from the cluster") })
        }

        private func expect(_ written: [String: String], at ids: [Int], _ cluster: TestCluster) throws {
            for id in ids {
                let connection = try RESPConnection(port: cluster.node(id).resp)
                for (key, value) in written {
                    try #require(try connection.ask("GET", key) == .text(value), "\(key) at node \(id)")
                }
            }
        }

        private func voters(_ cluster: TestCluster) throws -> [String] {
            struct Envelope: Decodable {
                struct Body: Decodable {
                    let members: [Member]
                }
                struct Member: Decodable {
                    let id: String
                    let role: String
                    let state: String
                }
                let data: Body
            }
            let listed = try cluster.kvctl("member", "list", "-o", "json")
            try #require(listed.code == 0, "\(listed.everything)")
            let members = try JSONDecoder().decode(Envelope.self, from: Data(listed.output)).data.members
            return members.filter { $0.role == "voter" && $0.state == "steady" }.map(\.id)
        }

        @Test(.thorough) func `a snapshot at the lowest rate is sent once`() throws {
            let settings = try Patience.settings() + ["peer.bulk_bytes_per_second=64KiB"]
            try TestCluster.run(nodes: 1, settings: settings) { cluster in
                // Random bytes do not compress.
                let value = (0..<600_000).map { _ in UInt8.random(in: 0...255) }
                let connection = try RESPConnection(port: cluster.node(1).resp)
                try #require(try connection.ask([Array("SET".utf8), Array("large".utf8), value]) == .ok)
                try cluster.add(2)
                // The metric can lag behind the transfer.
                let leader = try cluster.node(1)
                let sent = { metric("kv_snapshot_sent_bytes_total", of: leader) ?? 0 }
                #expect(Poll.until(30) { sent() >= 600_000 })
                #expect(sent() < 750_000)
            }
        }

        @Test(arguments: TestCluster.layouts)
        func `a cluster grows from one to three to five and shrinks to three under load, and no request fails`(
            _ layout: String
        ) throws {
            try TestCluster.run(nodes: 1, settings: Patience.settings() + [layout]) { cluster in
                let ports = { (ids: [Int]) in try ids.map { try cluster.node($0).resp } }
                let load = Load(ports: try ports([1]))
                for id in 2...5 { try cluster.add(id) }
                // The placement driver may still be promoting nodes 4 and 5 to voters in group 0.
                #expect(try Poll.until(30) { try voters(cluster) == ["1", "2", "3", "4", "5"] })
                load.move(to: try ports([2, 3, 5]))
                // Remove two nodes, including node 1, which is or was the leader.
                for id in [1, 4] {
                    let removed = try cluster.kvctl("member", "remove", "\(id)", "--wait", "--wait-timeout", "50s")
                    try #require(removed.code == 0, "\(removed.everything)")
                    try expectRemoved(id, cluster)
                }
                #expect(try voters(cluster) == ["2", "3", "5"])
                let written = load.stop()
                #expect(load.failures == [])
                #expect(load.requests > 500)

                // A removed node that is still running rejects requests immediately, so that clients move on to the
                // next endpoint.
                let gone = try RESPConnection(port: cluster.node(1).resp)
                for words in [["GET", "a"], ["SET", "a", "b"]] {
                    guard case .error(let text) = try gone.ask(words.map { Array($0.utf8) }) else {
                        Issue.record("a removed node answers \(words)")
                        continue
                    }
                    #expect(text.contains("node 1 was removed from the cluster; use another node"), "\(text)")
                }
                let alone = try cluster.kvctl("member", "list", node: 1)
                #expect(alone.code == 1 && alone.everything.contains("use another node"), "\(alone.everything)")
                let status = try cluster.kvctl("status")
                #expect(status.code == 0, "\(status.everything)")
                let snapshot = try cluster.kvctl("snapshot", "save", cluster.folder.file("backup").path, "--from", "1")
                #expect(
                    snapshot.code == 1 && snapshot.everything.contains("use another node"),
                    "\(snapshot.everything)"
                )
                try expect(written, at: [2, 3, 5], cluster)

                // A removed node refuses to restart, and says why.
                try cluster.script("kill", "4")
                let again = try cluster.tryScript("start", "4")
                #expect(again.code != 0)
                #expect(again.everything.contains("removed"), "\(again.everything)")
                // Starting the whole cluster skips the removed nodes.
                let all = try cluster.tryScript("start")
                #expect(all.code == 0, "\(all.everything)")
                for id in [1, 4] {
                    #expect(all.errors.contains("node \(id) was removed from the cluster"), "\(all.everything)")
                }
                #expect(
                    all.text.components(separatedBy: "\n").filter { $0.hasPrefix("node") }.count == 3,
                    "\(all.text)"
                )
                // The removed node's endpoint no longer belongs to a member.
                let without = try cluster.kvctl("status")
                #expect(
                    without.code == 0 && without.text.contains("is not a member's address"),
                    "\(without.everything)"
                )
            }
        }

        @Test(.thorough) func `a host that lost its data and began anew by itself joins once it is told whom to ask`()
            throws
        {
            try TestCluster.run { cluster in
                let node = try cluster.node(3)
                #expect(try cluster.askUntilServed(1, ["SET", "before", "all"]) == .ok)
                let areKnown = Poll.until(20) {
                    let members = try? cluster.kvctl("member", "list", "-o", "json")
                    return members?.text.components(separatedBy: "incarnation").count == 4
                }
                try #require(areKnown)
                try cluster.script("kill", "3")
                let data = URL(filePath: node.data)
                try FileManager.default.removeItem(at: data)
                // Start without data or flags, like a container with a new volume.
                let alone = try cluster.launch(3, [])
                let log = data.appending(path: "log").path
                let hasBegun = Poll.until(20) {
                    (try? FileManager.default.contentsOfDirectory(atPath: log))?.isEmpty == false
                }
                alone.terminate()
                alone.waitUntilExit()
                try #require(hasBegun)

                let joining = try cluster.launch(3, ["--join", "127.0.0.1:\(try cluster.node(1).peer)"])
                defer {
                    joining.terminate()
                    joining.waitUntilExit()
                }
                let address = "127.0.0.1:\(node.peer)"
                var last = ""
                // Retry until the node has asked to join.
                let isReplaced = Poll.until(40) {
                    let tried = try? cluster.kvctl("member", "replace", "3", "3", address, "--wait")
                    last = tried?.everything ?? last
                    return tried?.code == 0
                }
                try #require(isReplaced, "\(last)")
                #expect(try voters(cluster) == ["1", "2", "3"])
                #expect(try cluster.askUntilServed(3, ["GET", "before"]) == .text("all"))
            }
        }

        @Test(.thorough, arguments: TestCluster.layouts)
        func `a killed node is replaced by another host, and one that lost its data by itself`(_ layout: String) throws
        {
            try TestCluster.run(settings: [layout]) { cluster in
                let load = Load(ports: [try cluster.node(1).resp])
                try cluster.script("kill", "3")
                let address = try cluster.join(4)
                let other = try cluster.kvctl("member", "replace", "3", "4", address, "--wait", "--wait-timeout", "50s")
                try #require(other.code == 0, "\(other.everything)\n\(cluster.log(4))")
                #expect(try voters(cluster) == ["1", "2", "4"])
                let again = try cluster.kvctl("member", "replace", "3", "4", "--wait")
                #expect(again.code == 0 && again.text.contains("already done"), "\(again.everything)")

                try cluster.script("kill", "2")
                let same = try cluster.join(2)
                // The wiped node must wait to be admitted, instead of voting as if it had its log.
                #expect(Poll.until(20) { cluster.log(2, bytes: 100_000).contains("waiting to join") })
                let itself = try cluster.kvctl("member", "replace", "2", "2", same, "--wait", "--wait-timeout", "50s")
                try #require(itself.code == 0, "\(itself.everything)\n\(cluster.log(2))")
                #expect(try voters(cluster) == ["1", "2", "4"])
                // Repeating the command must not evict the new incarnation, whether it is running or restarting.
                let twice = try cluster.kvctl("member", "replace", "2", "2", "--wait")
                #expect(twice.code == 0 && twice.text.contains("already done"), "\(twice.everything)")
                try cluster.script("kill", "2")
                let third = try cluster.kvctl("member", "replace", "2", "2", "--timeout", "20s")
                #expect(
                    third.code == 5 && third.errors.contains("Start that host with --join first"),
                    "\(third.everything)"
                )
                try cluster.script("start", "2")
                #expect(try voters(cluster) == ["1", "2", "4"])
                let written = load.stop()
                try expect(written, at: [1, 2, 4], cluster)

                // The new members keep serving without the last original node.
                try cluster.script("kill", "1")
                #expect(try cluster.askUntilServed(4, ["SET", "after", "all"]) == .ok)
                #expect(try cluster.askUntilServed(2, ["GET", "after"]) == .text("all"))
                // A node that has joined needs only its data to restart.
                try cluster.script("kill", "4")
                try cluster.script("start", "4")
                #expect(try cluster.askUntilServed(2, ["GET", "after"]) == .text("all"))
            }
        }

        @Test(.thorough)
        func `the leader is stopped gracefully again and again, and no request through the others fails`() throws {
            try TestCluster.run { cluster in
                let all = [1, 2, 3]
                let load = Load(ports: try all.map { try cluster.node($0).resp })
                for _ in 0..<3 {
                    let leader = try #require(try cluster.leader())
                    load.move(to: try all.filter { $0 != leader }.map { try cluster.node($0).resp })
                    let stopped = try cluster.kvctl("member", "stop", "\(leader)")
                    try #require(stopped.code == 0, "\(stopped.everything)")
                    #expect(Poll.until(20) { cluster.log(leader).contains("stopped") })
                    try cluster.script("stop", "\(leader)")
                    try cluster.script("start", "\(leader)")
                    #expect(try Poll.until(60) { try cluster.kvctl("status").code == 0 })
                }
                let moved = try cluster.kvctl("member", "transfer-leader", "--to", "2")
                #expect(moved.code == 0, "\(moved.everything)")
                let written = load.stop()
                #expect(load.failures == [])
                #expect(load.requests > 200)
                try expect(written, at: all, cluster)
            }
        }

        @Test(.thorough, arguments: TestCluster.layouts)
        func `a node whose majority is lost for good goes on alone, and the cluster grows again from it`(
            _ layout: String
        ) throws {
            try TestCluster.run(settings: [layout]) { cluster in
                let keys = (0..<100).map { "key-\($0)" }
                let connection = try RESPConnection(port: cluster.node(1).resp)
                for key in keys { try #require(try connection.ask("SET", key, "of \(key)") == .ok) }
                try cluster.waitCaughtUp()
                cluster.killAll()
                let config = try cluster.node(1).config
                let shown = try Command.run(Programs.kvctl, ["recover", "--config", config])
                #expect(shown.code == 0, "\(shown.everything)")
                #expect(shown.text.contains("voters are on nodes 1, 2, 3"), "\(shown.everything)")
                let recovered = try Command.run(
                    Programs.kvctl,
                    ["recover", "--config", config, "--accept-data-loss"]
                )
                try #require(recovered.code == 0, "\(recovered.everything)")
                try cluster.script("start", "1")
                for key in keys { #expect(try cluster.askUntilServed(1, ["GET", key]) == .text("of \(key)")) }

                // After the recovery, the other nodes' data belongs to a different cluster.
                let left = try cluster.tryScript("start", "2", "--timeout", "3")
                #expect(left.code != 0)
                // A leftover process would direct a new host to the old cluster.
                try cluster.script("kill", "2")
                #expect(try cluster.askUntilServed(1, ["SET", "alone", "yes"]) == .ok)
                for id in [2, 3] {
                    let removed = try cluster.kvctl("member", "remove", "\(id)", "--wait", "--wait-timeout", "30s")
                    try #require(removed.code == 0, "\(removed.everything)")
                }
                // A host that was presumed dead returns, and must not disturb the recovered cluster.
                _ = try cluster.tryScript("start", "2", "--timeout", "3")
                #expect(
                    Poll.until(30) { cluster.log(2).contains("belongs to the cluster from which node 1 was recovered") }
                )
                let node = try cluster.node(1)
                #expect(try HTTPExchange.send("GET", "/readyz", port: node.http).status == 200)
                let alarms = try cluster.kvctl("alarm", node: 1).everything
                #expect(alarms.contains("cluster_diverged") && !alarms.contains("alone_among_others"), "\(alarms)")
                try cluster.script("kill", "2")
                try cluster.add(4)
                #expect(try voters(cluster) == ["1", "4"])
                #expect(try cluster.askUntilServed(4, ["GET", "alone"]) == .text("yes"))
            }
        }

        @Test(.thorough, arguments: TestCluster.layouts)
        func `what is unknown, comes second or would lose a majority is refused with the numbers`(
            _ layout: String
        ) throws {
            try TestCluster.run(settings: [layout]) { cluster in
                let unknown = try cluster.kvctl("member", "remove", "9")
                #expect(unknown.code == 5)
                #expect(unknown.everything.contains("members are 1, 2, 3"), "\(unknown.everything)")
                #expect(try cluster.kvctl("member", "add", "2", "127.0.0.1:1").code == 5)
                #expect(try cluster.kvctl("member", "add", "7", "nowhere").code == 2)
                #expect(try cluster.kvctl("member", "remove", "").code == 2)
                let same = try cluster.kvctl("member", "add", "1", "127.0.0.1:\(cluster.node(1).peer)")
                #expect(same.code == 0 && same.text.contains("already done"), "\(same.everything)")
                let voter = try cluster.kvctl("member", "promote", "1", "--wait")
                #expect(voter.code == 0 && voter.text.contains("already done"), "\(voter.everything)")
                let group = try cluster.kvctl("member", "transfer-leader", "--group", "77", "--to", "3")
                #expect(group.code == 5 && group.everything.contains("groups are 0, 1"), "\(group.everything)")

                try #require(try cluster.kvctl("member", "add", "7", "127.0.0.1:1").code == 0)
                let second = try cluster.kvctl("member", "remove", "3")
                #expect(second.code == 5)
                #expect(second.everything.contains("only one change can run at a time"), "\(second.everything)")
                try #require(try cluster.kvctl("member", "remove", "7", "--wait").code == 0)

                try cluster.script("kill", "3")
                #expect(
                    Poll.until(20) {
                        // The other nodes need a moment to notice the failure.
                        (try? cluster.kvctl("member", "remove", "2", "-o", "json"))?.everything.contains(
                            "a majority is 2"
                        )
                            == true
                    }
                )
                #expect(try voters(cluster) == ["1", "2", "3"])
                // Removing the dead node is allowed.
                let dead = try cluster.kvctl("member", "remove", "3", "--wait")
                #expect(dead.code == 0, "\(dead.everything)")
                let two = try cluster.kvctl("member", "stop", "2")
                #expect(two.code == 5)
                #expect(two.everything.contains("a majority is 2"), "\(two.everything)")
                #expect(try voters(cluster) == ["1", "2"])

                // The loss of the majority must be reported.
                let leader = try cluster.killLeader()
                #expect(
                    Poll.until(20) {
                        (try? cluster.kvctl("member", "promote", "1", "--timeout", "500ms"))?.everything.contains(
                            "reaches 1 of 2 voters (\(3 - leader)), a majority is 2"
                        ) == true
                    }
                )
                let added = try cluster.kvctl("member", "add", "8", "127.0.0.1:1", "--timeout", "500ms")
                #expect(added.code == 1 && added.everything.contains("1 of 2 voters"), "\(added.everything)")
                let moved = try cluster.kvctl("member", "transfer-leader", "--to", "\(leader)", "--timeout", "10s")
                #expect(moved.code == 1 && moved.everything.contains("has no leader"), "\(moved.everything)")
                let stopped = try cluster.kvctl("member", "stop", "\(3 - leader)")
                #expect(stopped.code == 5, "\(stopped.everything)")
                #expect(stopped.everything.contains("1 (\(3 - leader)) can be reached now"), "\(stopped.everything)")
            }
        }
    }
}

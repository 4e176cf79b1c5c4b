import KVBase
import KVNodeCore
import KVReplication
import KVSimulation
import KVTransport
import Testing

@testable import KVClusterSimulation
@testable import KVNode

/// Hosts start or connect with an identity or a configuration that does not match the cluster's.
struct IdentityTests {
    @Test func `nodes of other versions, clusters and lives are told why they are not let in`() throws {
        let plain = try ScriptedCluster.plain(seed: 2)
        let (leader, peer) = (try plain.node(plain.leader(of: .controller)), try plain.node(plain.follower()))
        let (joining, peers) = (Captured<[String: String]>([:]), Captured<[String: String]>([:]))
        let changes: [(String, (inout PeerHello) -> Void)] = [
            ("protocol", { $0.protocolRange = 9...10 }), ("level", { $0.featureLevel = 0 }),
            // Change the incarnation too; otherwise the node would look like a member that was recovered.
            ("cluster", { ($0.cluster, $0.incarnation) = (ClusterID(high: 1, low: 1), Incarnation(78)) }),
            ("non-member", { $0.node = NodeID(9) }),
            ("lost data", { $0.incarnation = Incarnation(77) }),
        ]
        for (name, change) in changes {
            var hello = peer.hello
            change(&hello)
            leader.join(hello) { joining.value[name] = "\($0.state): \($0.text)" }
            leader.admit(hello) { peers.value[name] = "\($0)" }
        }
        try plain.run(for: .seconds(1))
        // Another host has now connected under the id of a healthy member.
        let (id, replacing) = (peer.hello.node, Captured(""))
        leader.change(.replace(id, by: id, peerAddress: "127.0.0.1:\(7000 + id.rawValue)", isKnownLost: false)) {
            replacing.value = "\($0)"
        }
        try plain.run(for: .seconds(1))

        for (what, text) in [("protocol", "speaks peer protocols 9...10"), ("level", "supports feature level 0")] {
            #expect(joining.value[what]?.contains(text) == true, "\(joining.value)")
            #expect(peers.value[what]?.contains(text) == true, "\(peers.value)")
        }
        #expect(joining.value["non-member"]?.contains("kvctl member add 9 HOST:PORT") == true)
        #expect(joining.value["lost data"]?.contains("is already a member, with another data directory") == true)
        #expect(peers.value["lost data"]?.contains("this host lost its data") == true)
        #expect(peers.value["cluster"]?.contains("belongs to cluster") == true)
        #expect(peers.value["non-member"]?.contains("is not a member of the cluster") == true)
        #expect(replacing.value.contains("is running with its data, and another host asks to join under its id"))
    }

    @Test
    func `members start again whatever nodes their configuration lists, but not with another name of the cluster`()
        throws
    {
        let plain = try ScriptedCluster.plain(seed: 4)
        try plain.requireReady()
        for id in plain.founders {
            plain.configure(id) {
                $0.members = (1...4).map { .init(id: NodeID($0), peerAddress: "elsewhere\($0):7400") }
            }
            plain.restart(id)
            #expect(plain.refusal(of: id) == nil)
            try plain.run(for: .seconds(5))
        }
        #expect(plain.runningNodes.map(\.isReady) == [true, true, true])
        plain.configure(NodeID(1)) { $0.clusterName = "another" }
        plain.restart(NodeID(1))
        #expect(plain.refusal(of: NodeID(1))?.contains("cluster.name is not what the cluster was created with") == true)
    }

    @Test func `a cluster that waits for a founder names it, instead of counting a majority`() throws {
        let plain = try ScriptedCluster.plain(seed: 5, isStarted: false)
        for id: UInt64 in [1, 2] { plain.start(NodeID(id)) }
        try plain.run(for: .seconds(5))
        let (node, refusal) = (try plain.node(NodeID(1)), Captured(""))
        node.change(.remove(NodeID(2))) { refusal.value = "\($0)" }
        try plain.run(for: .seconds(10))
        for text in [refusal.value, node.core.leaders.noLeaderError.message] {
            #expect(text.contains("has not formed yet") && text.contains("start or connect node 3"), "\(text)")
        }
    }

    @Test func `a host that was first started as another node is corrected until it takes part`() throws {
        let plain = try ScriptedCluster.plain(seed: 5, isStarted: false)
        let (first, wrong) = (NodeID(1), NodeID(3))
        plain.configure(wrong) { $0.node = NodeID(2) }
        plain.start(first)
        plain.start(wrong)
        let hello = try plain.node(wrong).hello
        try #require(hello.node == NodeID(2))
        plain.crash(wrong, .keepAll)
        // Node 1 hears from the misconfigured host under the wrong id.
        plain.tell(first) { $0.admit(hello) { _ in } }
        try plain.run(for: .seconds(1))

        plain.configure(wrong) { $0.node = wrong }
        for id in plain.founders { plain.start(id) }
        #expect(plain.refusal(of: wrong) == nil)
        try plain.run(for: .seconds(10))
        #expect(plain.runningNodes.map(\.isReady) == [true, true, true])

        plain.configure(wrong) { $0.node = NodeID(2) }
        plain.restart(wrong)
        #expect(plain.refusal(of: wrong)?.contains("belongs to node 3, the configuration says node 2") == true)
    }

    @Test func `a copy of a node is told so, its original goes on, and an alarm names both`() throws {
        let plain = try ScriptedCluster.plain(seed: 6)
        try plain.requireReady()
        let (leader, follower) = (try plain.leader(of: .controller), try plain.follower())
        let original = try plain.node(follower)
        var hello = original.hello
        hello.process = 77
        hello.addresses["peer"] = "copy:7400"
        let answers = Captured<[String]>([])
        for _ in 0..<16 {
            plain.tell(leader) { [hello] in
                $0.admit(hello) { verdict in
                    if answers.value.last != "\(verdict)" { answers.value.append("\(verdict)") }
                }
            }
            try plain.run(for: .milliseconds(500))
            #expect(original.isReady)
        }
        #expect(answers.value.count == 2)
        #expect(answers.value.first?.contains("another process is already connected") == true)
        #expect(answers.value.last?.contains("this process is a copy of it") == true, "\(answers.value)")
        let alarms = try plain.node(leader).standingAlarms.map(\.text)
        #expect(alarms.contains { $0.contains("runs twice") && $0.contains("copy:7400") }, "\(alarms)")

        // The follower now plays the copy's part.
        plain.tell(follower) { $0.peerSaysDuplicate(leader, reason: "a copy") }
        try plain.run(for: .seconds(1))
        #expect(original.standingAlarms.map(\.alarm.rawValue) == ["node_duplicated"])
        #expect(!original.isReady && !original.stops.isEmpty)
    }

    @Test func `a wiped founder that runs while it is replaced by itself takes part only once it has joined`() throws {
        let plain = try ScriptedCluster.plain(seed: 8)
        let leader = try plain.leader(of: .controller)
        let victim = try #require(plain.founders.first { $0 != leader })
        // The host keeps the settings of a founder, so it does not ask to join.
        plain.cluster.wipe(plain.cluster.host(victim))
        plain.start(victim)
        try plain.run(for: .seconds(3))
        plain.tell(leader) {
            $0.change(.replace(victim, by: victim, peerAddress: ScriptedCluster.address(victim))) { _ in }
        }
        try plain.run(for: .seconds(10))
        #expect(plain.cluster.host(victim).node?.hello.isBlank != false, "it took part without its replica's log")

        plain.wipe(victim)
        plain.start(victim)
        try plain.run(for: .seconds(20))
        #expect(try plain.node(victim).isReady)
    }
}

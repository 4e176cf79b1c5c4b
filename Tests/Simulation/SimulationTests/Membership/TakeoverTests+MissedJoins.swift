import KVAdminModel
import KVBase
import KVController
import KVNodeCore
import KVService
import KVSimulation
import Testing

@testable import KVClusterSimulation
@testable import KVNode

// A standby node is down while another one is replaced, and returns only after the main site is lost.

extension TakeoverTests {
    private func replaceSecondNode(by successor: NodeID) throws {
        let old = state.nodes[standby[1]]?.incarnation
        if successor == standby[1] { cluster.wipe(successor) } else { cluster.lose([standby[1]]) }
        try cluster.run(for: .seconds(3))
        let change = MemberChange.replace(standby[1], by: successor, peerAddress: ScriptedCluster.address(successor))
        try cluster.order { $0.change(change, completion: $1) }
        cluster.start(successor)
        try cluster.wait("the replacement ends") {
            state.nodes[standby[1]]?.incarnation != old && state.nodes[successor]?.incarnation != nil
                && state.nodes[successor]?.replaces == nil
        }
        try cluster.run(for: .seconds(2))
    }

    @Test(arguments: [(5, false), (6, false), (6, true)] as [(UInt64, Bool)])
    func `a standby node that has missed a replacement takes over with the new node`(
        successor: UInt64,
        oldHostRuns: Bool
    ) throws {
        let test = try Self(standby: standby, spares: 1)
        let (cluster, survivors) = (test.cluster, [standby[0], NodeID(successor)])
        let key = try test.key(in: try test.group(on: standby[1]))
        cluster.lose([standby[0]])
        try cluster.put(key, "later", at: main[0])
        try test.replaceSecondNode(by: survivors[1])
        cluster.lose(main + [survivors[1]])
        for id in survivors + (oldHostRuns ? [standby[1]] : []) { cluster.start(id) }
        let point = try #require(test.status(at: standby[0])?.recoveryPointMs)
        try cluster.run(for: .seconds(3))
        let preview = try cluster.previewRecovery(at: standby[0])
        try #require(preview.survivors == survivors.map(\.description) && preview.lostSlots.isEmpty, "\(preview)")
        #expect(preview.recoveryPointMs == point)
        #expect(try cluster.finishRecovery(preview, at: survivors).stage == .serving)
        try cluster.verify(keys: 40)
        #expect(try cluster.get(key, at: standby[0]) == "later")
    }

    @Test func `a replaced node stays with its recovery point until a crashed node is back`() throws {
        let test = try Self(standby: standby, spares: 1)
        let (cluster, successor) = (test.cluster, NodeID(6))
        cluster.lose([standby[0]])
        let change = MemberChange.replace(standby[1], by: successor, peerAddress: ScriptedCluster.address(successor))
        try cluster.order { $0.change(change, completion: $1) }
        cluster.start(successor)
        try cluster.run(for: .seconds(20))
        #expect(test.state.nodes[standby[1]]?.isLeaving == true)
        cluster.start(standby[0])
        try cluster.wait("the old node leaves") { test.state.nodes[standby[1]] == nil }
    }

    @Test func `a standby node follows a main site whose hosts were all replaced while it was down`() throws {
        let test = try Self(standby: [standby[0]])
        let cluster = test.cluster
        cluster.lose([standby[0]])
        try cluster.order { $0.changePlacement(.resume, isDryRun: false, completion: $1) }
        for id in main {
            let old = test.state.nodes[id]?.incarnation
            cluster.wipe(id)
            try cluster.run(for: .seconds(3))
            let change = MemberChange.replace(id, by: id, peerAddress: ScriptedCluster.address(id))
            try cluster.order { $0.change(change, completion: $1) }
            cluster.start(id)
            try cluster.wait("node \(id) is replaced") {
                test.state.nodes[id].map { ![nil, old].contains($0.incarnation) && $0.replaces == nil } == true
            }
            try cluster.run(for: .seconds(3))
        }
        cluster.start(standby[0])
        try cluster.wait("the standby catches up") { test.status(at: main[0])?.isConsistent == true }
    }

    @Test func `a standby node refuses a node that joined after the main site lost its entries`() throws {
        let test = try Self(standby: standby, spares: 1)
        let (cluster, successor, images) = (test.cluster, NodeID(6), try test.coldImages())
        cluster.propose(.recordSet("lost", [1], base: 0))
        try cluster.run(for: .seconds(3))
        cluster.lose(main + standby)
        try cluster.startAgain(main, from: images)
        try cluster.run(for: .seconds(3))
        try test.replaceSecondNode(by: successor)
        cluster.lose(main)
        cluster.start(standby[0])
        try cluster.run(for: .seconds(3))
        #expect(try cluster.previewRecovery(at: standby[0]).survivors == ["4"])
        #expect(try cluster.node(successor).core.peers.refusals[standby[0]]?.contains("had lost writes") == true)
    }

    @Test func `a standby node refuses the standby of a cluster that was founded again`() throws {
        let test = try Self(standby: [standby[0]], spares: 1)
        let (cluster, stranger) = (test.cluster, NodeID(5))
        cluster.lose(main + [standby[0]])
        try cluster.startAgain(main, from: [:])
        try cluster.run(for: .seconds(5))
        // More entries than the first cluster's group 0 has.
        for number in 0..<UInt8(100) {
            cluster.propose(.recordSet("filler", [number], base: test.state.records["filler"].version))
            try cluster.run(for: .milliseconds(30))
        }
        try cluster.change(.standby([ScriptedCluster.standbyZone]))
        try cluster.add(stranger)
        cluster.lose(main)
        cluster.start(standby[0])
        try cluster.run(for: .seconds(3))
        #expect(try cluster.previewRecovery(at: standby[0]).survivors == ["4"])
    }
}

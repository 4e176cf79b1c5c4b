import KVAdminModel
import KVBase
import KVController
import KVNode
import KVNodeCore
import KVRequests
import KVService
import KVSimulation
import Testing

@testable import KVClusterSimulation

// A replica or a node leaves the standby only once the rest has its recovery point.

extension TakeoverTests {
    private var point: UInt64? { standby.compactMap { status(at: $0)?.recoveryPointMs }.max() }

    /// Drops a standby replica that is ahead of its successor, as the driver does after an outdated report.
    private func dropReplicaAheadOfSuccessor() throws -> GroupID {
        let moved = try group(on: standby[0])
        cluster.propose(.standbyAdded(moved, on: standby[1]))
        try cluster.wait("the successor arrives") {
            state.replica(of: moved, on: standby[1])?.placement.isArriving == false
        }
        cluster.deafen(standby[1], to: moved, for: .seconds(6_000))
        try cluster.put(try key(in: moved), "late", at: main[0])
        try cluster.run(for: .seconds(2))
        cluster.propose(.standbyDropped(moved, from: standby[0]))
        try cluster.run(for: .seconds(5))
        return moved
    }

    @Test func `a standby replica stays until its successor has reached the recovery point`() throws {
        let moved = try dropReplicaAheadOfSuccessor()
        let held = try #require(point)
        #expect(try explanations().contains("group \(moved) keeps its standby replica on node 4"))
        try cluster.put(try key(in: moved) + "2", "later", at: main[0])
        try cluster.run(for: .seconds(5))
        #expect(point == held, "the successor must be able to catch up with the point")
        cluster.deafen(standby[1], to: moved, for: .zero)
        try cluster.wait("the replica leaves", seconds: 5) { state.standbyReplicas(of: moved).count == 1 }
        try cluster.wait("the point moves on", seconds: 5) { point ?? 0 > held }
    }

    @Test func `the standby takes over from a replica that is ahead of its successor`() throws {
        let late = try key(in: try dropReplicaAheadOfSuccessor())
        try takeOver()
        #expect(try cluster.get(late, at: standby[0]) == "late")
    }

    @Test(arguments: [false, true])
    func `a dropped replica is taken back if the node of its successor is removed`(isDead: Bool) throws {
        let moved = try dropReplicaAheadOfSuccessor()
        let old = try #require(state.standbyReplicas(of: moved).first?.id)
        if isDead {
            cluster.lose([standby[1]])
            try cluster.run(for: .seconds(40))
        }
        try cluster.order { $0.changePlacement(.resume, isDryRun: false, completion: $1) }
        try remove(standby[1])
        try cluster.wait("the node leaves") { state.standbyNodes == [standby[0]] }
        #expect(state.standbyReplicas(of: moved).map(\.id) == [old])
        try cluster.wait("the standby is consistent") { status(at: standby[0])?.isConsistent == true }
    }

    @Test func `a drained node gets its replica back if the dead node of the successor is removed`() throws {
        let moved = try dropReplicaAheadOfSuccessor()
        let old = try #require(state.standbyReplicas(of: moved).first?.id)
        cluster.propose(.drainSet(standby[0], true))
        cluster.lose([standby[1]])
        try cluster.run(for: .seconds(40))
        try cluster.order { $0.changePlacement(.resume, isDryRun: false, completion: $1) }
        try remove(standby[1])
        try cluster.wait("the node leaves") { state.standbyNodes == [standby[0]] }
        try cluster.run(for: .seconds(5))
        #expect(state.standbyReplicas(of: moved).map(\.id) == [old])
    }

    @Test func `two dead nodes with the same group both leave, although no node can take it`() throws {
        let test = try Self(standby: standby + [NodeID(6)])
        let (cluster, moved) = (test.cluster, try test.group(on: standby[0]))
        cluster.propose(.standbyAdded(moved, on: standby[1]))
        cluster.propose(.drainSet(NodeID(6), true))
        try cluster.run(for: .seconds(5))
        cluster.lose(standby)
        try cluster.run(for: .seconds(5))
        for node in standby { try test.remove(node) }
        try cluster.order { $0.changePlacement(.resume, isDryRun: false, completion: $1) }
        try cluster.wait("both leave", seconds: 60) { test.state.standbyNodes == [NodeID(6)] }
    }

    @Test func `a dropped replica is taken back if its successor dies`() throws {
        let moved = try dropReplicaAheadOfSuccessor()
        let old = try #require(state.standbyReplicas(of: moved).first?.id)
        cluster.lose([standby[1]])
        try repairStandby()
        #expect(state.standbyReplicas(of: moved).map(\.id) == [old])
        #expect(status(at: standby[0])?.lagMs ?? .max < 3_000)
    }

    @Test func `the removal of a dead node waits for no copy, whichever node leads the group`() throws {
        let lost = try group(on: standby[0])
        try cluster.lead(.controller, at: main[0])
        try cluster.lead(lost, at: main[1])
        cluster.deafen(standby[1], to: lost, for: .seconds(600))
        cluster.lose([standby[0]])
        try cluster.order { $0.changePlacement(.resume, isDryRun: false, completion: $1) }
        try cluster.run(for: .seconds(1))
        try remove(standby[0])
        try cluster.wait("the node leaves", seconds: 40) { state.nodes[standby[0]] == nil }
    }

    /// Leaves the first node without data replicas, but with the newest point.
    private func emptyNodeWithNewestPoint() throws {
        let moved = try group(on: standby[0])
        // The other node still gets its entries, but its polls reach no majority.
        for group in state.groups.keys.sorted() { try cluster.lead(group, at: main[0]) }
        for other in main.dropFirst() { cluster.cut(standby[1], other) }
        cluster.propose(.standbyAdded(moved, on: standby[1]))
        try cluster.run(for: .seconds(3))
        cluster.propose(.standbyDropped(moved, from: standby[0]))
        try cluster.wait("the replica leaves") { state.standbyReplicas(of: moved).count == 1 }
    }

    @Test func `the node with the newest point stays until another node has stored that point`() throws {
        try emptyNodeWithNewestPoint()
        let newest = try #require(point)
        try remove(standby[0])
        try cluster.run(for: .seconds(10))
        #expect(status(at: main[0])?.recoveryPointMs ?? 0 >= newest)
        #expect(try explanations().contains("or of its recovery point"))
        cluster.heal()
        try cluster.wait("the node leaves", seconds: 10) { state.nodes[standby[0]] == nil }
    }

    @Test func `the node with the newest point stays in the standby if it restarts in another zone`() throws {
        try emptyNodeWithNewestPoint()
        try cluster.run(for: .seconds(5))
        cluster.cluster.settings[standby[0]]?.zone = "elsewhere"
        cluster.restart(standby[0])
        try cluster.run(for: .seconds(10))
        #expect(state.isStandby(standby[0]))
        cluster.heal()
        try cluster.wait("the node leaves the standby", seconds: 10) { !state.isStandby(standby[0]) }
    }

    @Test func `the point moves on if the new host of a replacement dies`() throws {
        let (test, old, added) = (try Self(standby: [standby[0]], spares: 1), standby[0], NodeID(5))
        let cluster = test.cluster
        let change = MemberChange.replace(old, by: added, peerAddress: ScriptedCluster.address(added))
        try cluster.order { $0.change(change, completion: $1) }
        for group in test.state.dataGroups { cluster.deafen(added, to: group, for: .seconds(600)) }
        cluster.start(added)
        try cluster.run(for: .seconds(4))
        cluster.lose([added])
        cluster.propose(.recordSet("late", [1], base: 0))
        try cluster.run(for: .seconds(10))
        #expect(test.status(at: old)?.lagMs ?? .max < 3_000)
    }

    @Test(arguments: [false, true])
    func `the standby reports no point while a node that has lost its disk gets its copies`(restartsOther: Bool) throws
    {
        let (wiped, lost) = (standby[0], try group(on: standby[0]))
        let old = state.nodes[wiped]?.incarnation
        cluster.wipe(wiped)
        cluster.deafen(wiped, to: lost, for: .seconds(600))
        let change = MemberChange.replace(wiped, by: wiped, peerAddress: ScriptedCluster.address(wiped))
        try cluster.order { $0.change(change, completion: $1) }
        try cluster.wait("the node is awaited") { state.nodes[wiped]?.incarnation != old }
        if restartsOther { cluster.cut(wiped, standby[1]) }
        cluster.start(wiped)
        try cluster.run(for: .seconds(5))
        if restartsOther { cluster.restart(standby[1]) }
        cluster.heal()
        try cluster.run(for: .seconds(8))
        #expect(status(at: main[0])?.recoveryPointMs == nil)
        cluster.deafen(wiped, to: lost, for: .zero)
        try cluster.wait("the old replica leaves") { state.standbyReplicas(of: lost).count == 1 }
        try cluster.wait("the point returns") { point != nil }
    }
}

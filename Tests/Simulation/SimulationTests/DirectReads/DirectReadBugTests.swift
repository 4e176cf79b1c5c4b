import KVBase
import KVNode
import KVRaft
import KVReplication
import KVRequests
import KVTransport
import Testing

@testable import KVClusterSimulation

/// Each test plays the same steps with and without its planted bug.
///
/// Node n leads group n, and key `c` is in group 1.
@Suite struct `planted bugs of direct reads` {
    private func makeStage(with bug: PlantedBug, if isPlanted: Bool) throws -> TransactionStage {
        try TransactionStage(seed: 1, SimulationOptions(), separatesGroups: false) {
            if isPlanted { $0.group.plantedBugs.insert(bug) }
        }
    }

    private static func message(_ held: ScriptedCluster.Held, of group: GroupID, to node: UInt64) -> Message? {
        guard case .raft(group, let message) = held.message, held.to == NodeID(node) else { return nil }
        return message
    }

    @Test(arguments: [false, true])
    func `a read that joins a running round misses an acknowledged write`(isPlanted: Bool) throws {
        let stage = try makeStage(with: .viewJoinsRunningRound, if: isPlanted)
        let clients = try TurnClients(stage.placed, at: NodeID(2))
        try stage.placed.put(stage.c, "old", at: NodeID(1))
        try stage.placed.run(for: .milliseconds(100))
        func kind(of held: ScriptedCluster.Held) -> MessageKind? {
            Self.message(held, of: GroupID(1), to: 2)?.payload.kind
        }
        stage.placed.hold { kind(of: $0) == .append || kind(of: $0) == .readIndexResponse }
        _ = clients.send([.get(stage.c)])
        try stage.placed.wait("the leader answers", seconds: 1) {
            stage.placed.held.contains { kind(of: $0) == .readIndexResponse }
        }
        try stage.placed.put(stage.c, "new", at: NodeID(1))
        let late = clients.send([.get(stage.c)])
        try stage.placed.run(for: .milliseconds(2))
        stage.placed.release { kind(of: $0) == .readIndexResponse }
        #expect(try clients.values(of: late) == [isPlanted ? "old" : "new"])
    }

    @Test(arguments: [false, true])
    func `a deposed leader that publishes its shards serves an old value`(isPlanted: Bool) throws {
        let stage = try makeStage(with: .publishesViewOfOldTerm, if: isPlanted)
        let clients = try TurnClients(stage.placed, at: NodeID(1))
        let replica = try #require(clients.node.hostedReplica(of: GroupID(1)))
        try stage.placed.put(stage.c, "old", at: NodeID(1))
        stage.placed.hold { [term = replica.term] in
            Self.message($0, of: GroupID(1), to: 1).map { $0.term > term } == true
        }
        try stage.placed.lead(GroupID(1), at: NodeID(2))
        try stage.placed.put(stage.c, "new", at: NodeID(2))
        let reader = clients.send([.get(stage.c)])
        try clients.run(milliseconds: 5)
        try #require(replica.isLeader && reader.replies.isEmpty)
        stage.placed.release { _ in false }
        #expect(try clients.values(of: reader) == [isPlanted ? "old" : "new"])
    }

    @Test(arguments: [false, true])
    func `a node with an old map that publishes a moved shard loses its keys`(isPlanted: Bool) throws {
        let stage = try makeStage(with: .publishesMovedShard, if: isPlanted)
        let clients = try TurnClients(stage.placed, at: NodeID(1))
        try stage.placed.put(stage.b, "kept", at: NodeID(3))
        stage.placed.hold { Self.message($0, of: .controller, to: 1)?.payload.kind == .append }
        try stage.moveShardOfB(seenBy: NodeID(1))
        let reader = clients.send([.get(stage.b)])
        try clients.run(milliseconds: 10)
        stage.placed.release()
        #expect(try clients.values(of: reader) == [isPlanted ? nil : "kept"])
        #expect(clients.counts == (isPlanted ? [1, 0] : [0, 1]))
    }

    @Test(arguments: [false, true], [2, 3] as [UInt64])
    func `a view that ignores a lock shows half of a transaction`(isPlanted: Bool, node: UInt64) throws {
        let stage = try makeStage(with: .readsLockedSlot, if: isPlanted)
        let clients = try TurnClients(stage.placed, at: NodeID(node))
        try stage.commitLeavingALocked()
        let reader = clients.send([.get(stage.a)])
        try clients.run(milliseconds: 20)
        stage.placed.release()
        let isAbsent = try clients.values(of: reader) == [nil]
        #expect(isAbsent == isPlanted)
        #expect(clients.counts == (isPlanted ? [1, 0] : [0, 1]))
    }

    @Test(arguments: [false, true])
    func `a read that overtakes a handed-back one sees an older state than that one`(isPlanted: Bool) throws {
        let stage = try makeStage(with: .viewOvertakesRoutedRead, if: isPlanted)
        let clients = try TurnClients(stage.placed, at: NodeID(1))
        let hash = stage.c + "hash"
        try stage.placed.putPagedHash(hash, "early", at: NodeID(1))
        try stage.placed.put(stage.c, "old", at: NodeID(1))
        let reader = clients.send([.collection(.hgetall, [hash]), .get(stage.c)])
        try clients.awaitViews()
        try stage.placed.put(stage.c, "new", at: NodeID(1))
        try stage.placed.putPagedHash(hash, "later", at: NodeID(1))
        let values = try clients.values(of: reader)
        #expect(values[0]?.contains("later") == true)
        #expect(values[1] == (isPlanted ? "old" : "new"))
    }
}

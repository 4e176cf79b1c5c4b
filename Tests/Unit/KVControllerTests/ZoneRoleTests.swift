import KVBase
import KVController
import Testing

struct ZoneRoleTests {
    private let group = GroupID(1)

    private func standby(of group: UInt32, in state: ControllerState) -> [UInt64] {
        state.standbyReplicas(of: GroupID(group)).map(\.placement.node.rawValue)
    }

    @Test func `the roles need feature level 13, and their row stays once they are gone`() throws {
        var state = try ControllerState.founded(nodes: 3)
        let roles = ControllerCommand.zoneRolesSet(ZoneRoles(preferred: ["b", "a"]), acceptsFewerReplicas: false)
        #expect(state.refuses(roles, saying: "feature level 13") && !state.rows.contains { $0.row == .zones })
        try state.accept(.levelRaised(13), roles)
        #expect(state.rows.first { $0.row == .zones }?.bytes == [1, 0, 2, 1, 0x61, 1, 0x62])
        try state.accept(.standby())
        #expect(state.rows.first { $0.row == .zones }?.bytes == [1, 0, 0])
        let unsorted: [UInt8] = [1, 0, 2, 1, 0x62, 1, 0x61]
        #expect(throws: KVBase.DecodingError.self) { try unsorted.withUnsafeBytes { try state.takeZones($0) } }
    }

    @Test func `a host of the standby gets no vote, even if the cluster lacks voters`() throws {
        var state = try ControllerState.founded(nodes: 1, level: 13)
        #expect(state.refuses(.standby("dr"), saying: "node 1 has none"))
        try state.accept(.zoneSet(NodeID(1), "a"), .standby("dr"), .nodeAdded(NodeID(2), isVoter: true, addresses: [:]))
        let announcement = ControllerCommand.nodeAnnounced(NodeID(2), Incarnation(2), addresses: [:])
        #expect(state.refuses(announcement, saying: "set node.zone"))
        try state.accept(.zoneSet(NodeID(2), "dr"), announcement)
        #expect(!state.hasVote(NodeID(2)) && standby(of: 0, in: state) == [2])
        #expect(state.refuses(.voteChanged(NodeID(2), isVoter: true), saying: "standby zone dr"))
        #expect(state.refuses(.replicaAdded(group, on: NodeID(2)), saying: "standby zone dr"))
        #expect(state.refuses(.nodeRemoved(NodeID(1)), saying: "last voter"))
    }

    @Test func `roles and zones that leave the voters too few nodes are refused`() throws {
        let state = try ControllerState.withStandby()
        #expect(state.refuses(.standby("a", "b", "c", "dr", acceptsFewer: true), saying: "no node would be left"))
        #expect(state.refuses(.standby("c", "dr"), saying: "only nodes 1, 2"))
        #expect(state.refuses(.zoneSet(NodeID(3), "dr"), saying: "only nodes 1, 2"))
        #expect(state.refuses(.zoneSet(NodeID(3), ""), saying: "set node.zone"))
        let both = ZoneRoles(standby: ["dr"], preferred: ["dr"])
        #expect(state.refuses(.zoneRolesSet(both, acceptsFewerReplicas: false), saying: "both preferred and a standby"))
    }

    @Test func `a replacement stays in its site`() throws {
        var state = try ControllerState.withStandby()
        try state.accept(.nodeReplaced(NodeID(3), by: NodeID(6), addresses: [:]))
        #expect(state.refuses(.zoneSet(NodeID(6), "dr"), saying: "cannot replace node 3"))
        try state.accept(.nodeReplaced(NodeID(4), by: NodeID(4), addresses: [:]))
        #expect(standby(of: 1, in: state) == [4])
        #expect(state.refuses(.zoneSet(NodeID(4), "a"), saying: "cannot replace node 4"))
    }

    @Test func `a changing standby replica delays no change of voters, shards or groups`() throws {
        var state = try ControllerState.withStandby()
        #expect(standby(of: 2, in: state) == [4] && !state.mayRecoverGroups)
        try state.join(6, in: "a")
        try state.accept(.standbyAdded(group, on: NodeID(5)), .standbyDropped(group, from: NodeID(4)))
        #expect(state.refusal(of: .move(group: 1, from: 1, to: 6)) == nil)
        try state.accept(.groupAdded(GroupID(3)), .move(shard: 0, to: 2))
        #expect(standby(of: 3, in: state) == [5])
        try state.accept(
            .standbyAdded(GroupID(2), on: NodeID(5)),
            .nodeReplaced(NodeID(4), by: NodeID(7), addresses: [:])
        )
    }

    @Test func `a voter becomes the standby replica only after its successor votes`() throws {
        var state = try ControllerState.withStandby()
        try state.join(6, in: "dr")
        try state.accept(.standby("a", "b", "c"))
        #expect(state.mayRecoverGroups)
        let demotion = ControllerCommand.replicaVoteChanged(group, on: NodeID(1), isVoter: false)
        #expect(state.refuses(demotion, saying: "would keep 2 replicas"))
        try state.accept(.replicaVoteChanged(group, on: NodeID(4), isVoter: true))
        #expect(state.refuses(demotion, saying: "still getting a replica"))
        state.finishReplicaChanges()
        try state.accept(demotion)
        #expect(try state.reloaded() == state)
        #expect(state.refusal(of: .move(group: 1, from: 2, to: 5)) != nil)
        state.finishReplicaChanges()
        #expect(state.voting(in: 1) == [2, 3, 4] && standby(of: 1, in: state) == [1])
    }

    @Test func `reversing a switch takes back the votes that were about to be given`() throws {
        var state = try ControllerState.withStandby()
        try state.join(6, in: "dr")
        try state.accept(.standby("a", "b", "c"), .replicaVoteChanged(group, on: NodeID(4), isVoter: true))
        try state.accept(.move(group: 2, from: 1, to: 5), .voteChanged(NodeID(6), isVoter: true), .standby("dr"))
        #expect([0, 1, 2].map(state.voting) == [[1, 2, 3], [1, 2, 3], [1, 2, 3]])
        #expect(standby(of: 1, in: state) == [4])
    }

    private func stayingStandby(in state: ControllerState) -> [UInt64] {
        state.standbyReplicas(of: group).filter { !$0.placement.isLeaving }.map(\.placement.node.rawValue)
    }

    @Test(arguments: [(4, 5), (5, 4)] as [(UInt64, UInt64)])
    func `a dropped standby replica returns if no successor is left`(first: UInt64, last: UInt64) throws {
        var state = try ControllerState.withStandby()
        try state.join(6, in: "dr")
        try state.accept(.levelRaised(14), .standbyAdded(group, on: NodeID(5)))
        state.finishReplicaChanges()
        try state.accept(.nodeRemoved(NodeID(first)), .standbyDropped(group, from: NodeID(first)))
        #expect(stayingStandby(in: state) == [last])
        try state.accept(.standbyDropped(group, from: NodeID(last)))
        #expect(stayingStandby(in: state) == [first])
    }

    @Test func `a standby replica that is being taken back stays if its node is removed`() throws {
        var state = try ControllerState.withStandby()
        try state.join(6, in: "dr")
        try state.accept(.levelRaised(14), .standbyAdded(group, on: NodeID(5)))
        try state.accept(.standbyDropped(group, from: NodeID(4)), .standbyDropped(group, from: NodeID(5)))
        try state.accept(.nodeRemoved(NodeID(4)))
        #expect(stayingStandby(in: state) == [4])
    }

    @Test func `a removed node keeps its standby replicas only while another node can take them`() throws {
        var state = try ControllerState.withStandby()
        try state.accept(.nodeRemoved(NodeID(4)))
        state.finishReplicaChanges()
        #expect(standby(of: 1, in: state) == [4])
        try state.accept(.nodeRemoved(NodeID(5)))
        state.finishReplicaChanges()
        #expect(state.nodes.count == 3)
    }
}

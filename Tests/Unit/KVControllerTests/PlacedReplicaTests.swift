import KVBase
import KVController
import Testing

/// Tests adding and removing replicas and members while placement is on.
struct PlacedReplicaTests {
    private let one = GroupID(1)

    @Test func `nothing of placement is accepted or stored while it is off`() throws {
        let state = try ControllerState.founded(nodes: 4, replicas: nil, level: 2)
        #expect(state.refuses(.replicaDropped(one, from: NodeID(4)), saying: "kvctl placement on"))
        #expect(state.refuses(.placementOn(replicas: 3), saying: "feature level 3"))
        #expect(state.encodedPlacement == nil && state.encodedShards == nil)
    }

    @Test func `a moved replica may be deleted only after its group has reported it gone`() throws {
        var state = try ControllerState.grown()
        let before = state
        try state.accept(.move(group: 1, from: 3, to: 4))
        let new = try #require(state.replica(of: one, on: NodeID(4)))
        #expect(state.apply(.move(group: 1, from: 3, to: 4)) == .unchanged)
        #expect(new.placement.replaces == ReplicaID(3) && state.voting(in: 1) == [1, 2, 4])
        #expect(!state.isGone(ReplicaID(3), of: one) && !before.isGone(new.id, of: one))
        state.finishReplicaChanges()
        #expect(state.isGone(ReplicaID(3), of: one))
    }

    @Test(arguments: [
        (ControllerCommand.move(group: 1, from: 1, to: 2), "already has a replica on node 2"),
        (.move(group: 1, from: 1, to: 9), "node 9 is not a member"),
        (.move(group: 1, from: 1, to: 5), "being drained"),
        (.move(group: 1, from: 1, to: 6), "is leaving"),
        (.move(group: 1, from: 1, to: 7), "has not joined"),
        (.move(group: 1, from: 5, to: 4), "its nodes are 1, 2, 3"),
        (.move(group: 0, from: 1, to: 4), "every node"),
        (.move(group: 3, from: 1, to: 4), "no group 3"),
        (.move(group: 2, from: 2, to: 4), "still getting a replica on node 4"),
        (.replicaDropped(GroupID(1), from: NodeID(1)), "would keep 2 replicas but needs 3"),
        (.replicaMoveCancelled(GroupID(1), to: NodeID(1)), "is arriving"),
        (.groupRemoved(GroupID(1)), "still owns shards"),
        (.placementOn(replicas: 1), "choose 3 or 5"),
    ])
    func `a bad order is refused with its reason`(command: ControllerCommand, reason: String) throws {
        var state = try ControllerState.grown()
        try state.join(6)
        try state.accept(.drainSet(NodeID(5), true), .nodeRemoved(NodeID(6)), .move(group: 2, from: 1, to: 4))
        try state.accept(.nodeAdded(NodeID(7), isVoter: true, addresses: [:]))
        #expect(state.refuses(command, saying: reason))
    }

    @Test(arguments: [ControllerCommand.replicaMoveCancelled(GroupID(1), to: NodeID(4)), .nodeRemoved(NodeID(4))])
    func `a cancelled move keeps the new replica until the old one votes again`(command: ControllerCommand) throws {
        var state = try ControllerState.grown()
        try state.accept(.move(group: 1, from: 3, to: 4))
        let new = try #require(state.replica(of: one, on: NodeID(4))).id
        try state.accept(command)
        #expect(state.groups[one]?[ReplicaID(3)]?.replaces == new && state.groups[one]?[new]?.isLeaving == true)
        #expect(state.apply(.replicasGone([.init(one, ReplicaID(3))])) == .unchanged)
    }

    @Test func `a new node votes everywhere only while the groups lack replicas`() throws {
        var state = try ControllerState.founded(nodes: 2)
        try state.join(3)
        try state.join(4)
        #expect(state.voting(in: 0) == [1, 2, 3] && state.voting(in: 1) == [1, 2, 3])
        #expect(state.replicas(of: NodeID(4), Incarnation(4))?.keys.sorted() == [.controller])
    }

    @Test func `a learner holds every group and never blocks a repair`() throws {
        var state = try ControllerState.grown()
        try state.join(6, isVoter: false)
        #expect(state.replicas(of: NodeID(6), Incarnation(6))?.count == 3)
        try state.accept(.move(group: 1, from: 3, to: 4), .nodePromoted(NodeID(6)))
        #expect(state.voting(in: 2) == [1, 2, 3, 6] && state.voting(in: 0) == [1, 2, 3])
    }

    @Test(arguments: [3, 6] as [UInt64])
    func `a replacement gets exactly the replicas of the old node`(new: UInt64) throws {
        var state = try ControllerState.grown()
        try state.accept(.move(group: 2, from: 3, to: 4), .nodeReplaced(NodeID(3), by: NodeID(new), addresses: [:]))
        try state.accept(.nodeAnnounced(NodeID(new), Incarnation(99), addresses: [:]))
        state.finishReplicaChanges()
        #expect([0, 1, 2].map(state.voting) == [[1, 2, new], [1, 2, new], [1, 2, 4]])
        #expect(state.isRemoved(NodeID(3), Incarnation(3)) && state.nodes[NodeID(new)]?.replaces == nil)
    }

    @Test func `removing a replacement keeps the old node`() throws {
        var state = try ControllerState.grown()
        let before = state
        try state.accept(.nodeReplaced(NodeID(3), by: NodeID(6), addresses: [:]))
        try state.accept(.nodeAnnounced(NodeID(6), Incarnation(6), addresses: [:]), .nodeRemoved(NodeID(6)))
        state.finishReplicaChanges()
        #expect(state.groups == before.groups && state.nodes == before.nodes)
    }

    @Test func `a removed node stays until other nodes have its data and its vote`() throws {
        var state = try ControllerState.grown()
        let steps: [ControllerCommand] = [
            .nodeRemoved(NodeID(3)), .move(group: 1, from: 3, to: 4), .groupRemoved(GroupID(2)),
            .voteChanged(NodeID(5), isVoter: true),
        ]
        for step in steps {
            #expect(state.voting(in: 0) == [1, 2, 3] && state.voting(in: 1).count == 3)
            try state.accept(step)
            state.finishReplicaChanges()
        }
        #expect(state.nodes[NodeID(3)] == nil && state.voting(in: 0) == [1, 2, 5])
    }

    @Test func `three nodes shrink to one without the driver`() throws {
        var state = try ControllerState.founded(nodes: 3)
        try state.accept(.nodeRemoved(NodeID(3)), .nodeRemoved(NodeID(2)))
        state.finishReplicaChanges()
        #expect(state.nodes.count == 1 && state.refuses(.nodeRemoved(NodeID(1)), saying: "last voter"))
    }

    @Test func `a voter of group 0 is demoted only after promotions have finished`() throws {
        var state = try ControllerState.grown()
        try state.accept(.voteChanged(NodeID(4), isVoter: true))
        #expect(state.refuses(.voteChanged(NodeID(1), isVoter: false), saying: "node 4"))
        state.finishReplicaChanges()
        try state.accept(.voteChanged(NodeID(1), isVoter: false))
        #expect(state.voting(in: 0) == [2, 3, 4])
    }

    @Test func `a cluster grows beyond 64 nodes`() throws {
        var state = try ControllerState.grown()
        for node in UInt64(6)...100 { try state.join(node) }
        #expect(try state.reloaded() == state)
    }
}

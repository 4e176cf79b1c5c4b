import KVBase
import KVController
import Testing

/// Tests moving shards between co-located groups, and adding and removing such groups.
struct ColocationTests {
    @Test func `shards move only between groups that stay on the same nodes`() throws {
        var state = try ControllerState.grown()
        try state.accept(.move(group: 2, from: 3, to: 4))
        #expect(state.refuses(.move(shard: 0, to: 2), saying: "group 2 is on nodes 1, 2, 4"))
        try state.accept(.move(group: 1, from: 3, to: 4))
        #expect(state.refuses(.move(shard: 0, to: 2), saying: "still getting a replica"))
        state.finishReplicaChanges()
        #expect(state.refusal(of: .move(shard: 0, to: 2)) == nil)
        try state.accept(.nodeReplaced(NodeID(4), by: NodeID(6), addresses: [:]))
        #expect(state.refuses(.move(shard: 0, to: 2), saying: "node 4 is being replaced"))
    }

    @Test(arguments: [
        ControllerCommand.move(group: 1, from: 3, to: 4), .move(group: 2, from: 3, to: 4),
        .replicaAdded(GroupID(2), on: NodeID(4)), .nodeReplaced(NodeID(3), by: NodeID(6), addresses: [:]),
    ])
    func `both groups keep their nodes until a move is settled`(change: ControllerCommand) throws {
        var state = try ControllerState.grown()
        for step in [ControllerCommand.move(shard: 0, to: 2), .finish(shard: 0)] {
            try state.accept(step)
            #expect(state.refuses(change, saying: "shard 0 is moving"))
        }
        #expect(state.apply(.shardSettled(ShardID(0), Epoch(1))) == .unchanged)
        try state.accept(.shardSettled(ShardID(0), Epoch(2)), change)
    }

    @Test func `a shard moves on only after it has settled`() throws {
        var state = try ControllerState.grown()
        try state.accept(.move(shard: 0, to: 2), .finish(shard: 0), .move(shard: 0, to: 1))
        #expect(state.movingShards.isEmpty)
        try state.accept(.shardSettled(ShardID(0), Epoch(2)))
        #expect(state.movingShards == [ShardID(0)])
        try state.accept(.finish(shard: 0, epoch: 3))
        #expect(state.refuses(.groupRemoved(GroupID(2)), saying: "shard 0 is moving"))
    }

    @Test func `one move for each target and four for each source run together`() throws {
        var state = try ControllerState.grown()
        try state.accept(.move(shard: 2, to: 2), .move(shard: 0, to: 2))
        for number in UInt32(3)...6 { try state.accept(.groupAdded(GroupID(number)), .move(shard: number, to: number)) }
        #expect(state.movingShards.map(\.rawValue) == [2, 3, 4, 5])
        try state.accept(.finish(shard: 2), .moveGivenUp(ShardID(3), Epoch(2)))
        #expect(state.movingShards.map(\.rawValue) == [0, 4, 5, 6])
    }

    @Test func `the numbers of a removed group never come back`() throws {
        var state = try ControllerState.grown()
        try state.accept(.groupRemoved(GroupID(2)))
        state = try state.reloaded()
        #expect(state.refuses(.groupAdded(GroupID(2)), saying: "the next group is 3"))
        try state.accept(.groupAdded(GroupID(3)))
        #expect(state.groups[GroupID(3)]?.keys.map(\.rawValue).sorted() == [9, 10, 11])
    }

    @Test func `moves from before placement must be settled too`() throws {
        var state = try ControllerState.founded(nodes: 4, replicas: nil)
        try state.accept(.groupAdded(GroupID(2)), .move(shard: 0, to: 2), .finish(shard: 0), .placementOn(replicas: 3))
        #expect(state.refuses(.replicaDropped(GroupID(1), from: NodeID(4)), saying: "shard 0 is moving"))
    }

    @Test func `a cluster whose only move was aborted still resumes the shard`() throws {
        var state = try ControllerState.founded(nodes: 3, replicas: nil)
        try state.accept(.groupAdded(GroupID(2)), .move(shard: 0, to: 2), .moveGivenUp(ShardID(0), Epoch(2)))
        #expect(state.hasMoves)
    }

    @Test func `the row of placement has the documented bytes, and is refused if it is truncated`() throws {
        var state = try ControllerState.founded(nodes: 1)
        try state.accept(.placementPaused(true), .zoneSet(NodeID(1), "a"), .groupPinned(GroupID(1), true))
        try state.accept(.multiSlotUsed(GroupID(1), atMilliseconds: 9), .groupAdded(GroupID(2)), .move(shard: 0, to: 2))
        let bytes: [UInt8] = [1, 3, 1, 0, 0, 0, 1, 97, 0, 0, 0, 1, 1, 9, 0, 1, 2, 0, 0, 1, 1]
        #expect(state.encodedPlacement == bytes)
        for count in bytes.indices {
            #expect(throws: (any Error).self) { try bytes[..<count].withUnsafeBytes { try state.takePlacement($0) } }
        }
    }
}

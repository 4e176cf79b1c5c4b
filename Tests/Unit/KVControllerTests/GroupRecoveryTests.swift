import KVBase
import KVController
import Testing

@Suite struct `recovering a group in the state of group 0` {
    private let group = GroupID(1)
    private let recovery = ControllerCommand.groupRecovered(GroupID(1), survivor: ReplicaID(2))

    @Test func `only the survivor stays, even if it was leaving`() throws {
        var state = try ControllerState.grown()
        try state.accept(.move(group: 1, from: 2, to: 4), recovery)
        #expect(state.voting(in: 1) == [2] && state.groups[group]?.count == 1)
        #expect(state.isGone(ReplicaID(1), of: group) && !state.isGone(ReplicaID(2), of: group))
        #expect(try state.reloaded() == state)
    }

    @Test func `repeating the order changes nothing, but a later recovery raises the bound`() throws {
        var state = try ControllerState.grown()
        try state.accept(recovery)
        let first = try #require(state.recoveries[group])
        #expect(state.apply(recovery) == .unchanged)
        state.finishReplicaChanges()
        try state.accept(.replicaAdded(group, on: NodeID(4)))
        #expect(state.replica(of: group, on: NodeID(4))?.id.rawValue == first)
        try state.accept(recovery)
        #expect(state.recoveries[group, default: 0] > first)
    }

    @Test func `a report that a lost leader made earlier is ignored`() throws {
        var state = try ControllerState.grown()
        let report = ControllerCommand.replicasConfirmed(ready: state.allReplicas, gone: [], reversals: state.reversals)
        try state.accept(.move(shard: 0, to: 2), recovery)
        #expect(state.apply(report) == .unchanged)
        #expect(state.refuses(.finish(shard: 0), saying: "no move of shard 0"))
    }

    @Test func `the target of an unsettled move goes first`() throws {
        var state = try ControllerState.grown()
        try state.accept(.move(shard: 0, to: 2), .finish(shard: 0))
        #expect(state.refuses(recovery, saying: "recover group 2 first"))
    }

    @Test func `a learner member gets a new replica`() throws {
        var state = try ControllerState.grown()
        try state.join(6, isVoter: false)
        let old = try #require(state.replica(of: group, on: NodeID(6))).id
        try state.accept(recovery)
        #expect(state.isGone(old, of: group) && state.nodes(of: group) == [NodeID(2), NodeID(6)])
    }

    @Test func `three nodes need no controller lease`() throws {
        #expect(try !ControllerState.founded(nodes: 3).mayRecoverGroups)
        #expect(try !ControllerState.founded(nodes: 5, replicas: nil).mayRecoverGroups)
        #expect(try ControllerState.grown().mayRecoverGroups)
    }
}

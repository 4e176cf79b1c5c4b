import KVBase
import KVController
import KVRaft
import Testing

@testable import KVOperations

extension ControllerState {
    /// Five nodes that vote in group 0, with group 1 on nodes 1 to 3.
    ///
    /// Each replica's id equals its node's id, and the next free replica id is 6.
    static func fiveNodes(isPlaced: Bool = true) throws -> ControllerState {
        let replicas = Dictionary(uniqueKeysWithValues: (1...5).map { (ReplicaID($0), NodeID($0)) })
        var plan = ControllerCommand.Plan(
            cluster: ClusterID(high: 7, low: 9),
            featureLevel: 3,
            nodes: Dictionary(uniqueKeysWithValues: replicas.values.map { ($0, ["peer": "n\($0):1"]) }),
            groups: [.controller: replicas, GroupID(1): replicas.filter { $0.key.rawValue <= 3 }],
            shardMap: try ShardMap(shardCount: 4, group: GroupID(1))
        )
        plan.placedReplicas = isPlaced ? 3 : nil
        let announcements = (1...5).map { ControllerCommand.nodeAnnounced(NodeID($0), Incarnation($0), addresses: [:]) }
        return ControllerState().applying([.initialize(plan)] + announcements)
    }

    func applying(_ commands: [ControllerCommand]) -> ControllerState {
        var state = self
        for command in commands { #expect(state.apply(command) == .applied, "\(command)") }
        return state
    }
}

struct GroupReconcilerTests {
    private let group = GroupID(1)
    private let move = ControllerCommand.replicaMoved(GroupID(1), from: NodeID(3), to: NodeID(4))
    private let cancel = ControllerCommand.replicaMoveCancelled(GroupID(1), to: NodeID(4))

    private func ids(_ numbers: [UInt64]) -> [ReplicaID] { numbers.map { ReplicaID($0) } }

    private func reconciler(
        after commands: [ControllerCommand],
        of id: GroupID = GroupID(1),
        voters: [UInt64],
        learners: [UInt64] = [],
        isPlaced: Bool = true
    ) throws -> GroupReconciler {
        let state = try ControllerState.fiveNodes(isPlaced: isPlaced).applying(commands)
        return try #require(GroupReconciler(id, Configuration(voters: ids(voters), learners: ids(learners)), state))
    }

    private func step(_ reconciler: GroupReconciler, leader: UInt64 = 1, fit: [UInt64]) -> GroupReconciler.Step? {
        reconciler.step(.init(leader: ReplicaID(leader), caughtUp: Set(ids(fit)), fit: Set(ids(fit)))) { excluded in
            fit.map { NodeID($0) }.first { !excluded.contains($0) }
        }
    }

    private func confirmed(ready: UInt64, gone: UInt64, reversals: UInt64) -> ControllerCommand {
        .replicasConfirmed(
            ready: [.init(group, ReplicaID(ready))],
            gone: [.init(group, ReplicaID(gone))],
            reversals: reversals
        )
    }

    @Test func `a move adds a learner, waits for it, and swaps both replicas in one change`() throws {
        #expect(try reconciler(after: [], voters: [1, 2, 3]).isSettled)
        let begun = try reconciler(after: [move], voters: [1, 2, 3])
        #expect(step(begun, fit: [1, 2, 3]) == .addLearner(ReplicaID(6), on: NodeID(4)))
        let copying = try reconciler(after: [move], voters: [1, 2, 3], learners: [6])
        #expect(step(copying, fit: [1, 2, 3]) == nil)
        #expect(copying.fact(fit: []) == nil)
        #expect(
            step(copying, fit: [1, 2, 6]) == .change([.init(.addVoter, ReplicaID(6)), .init(.remove, ReplicaID(3))])
        )
        #expect(
            try reconciler(after: [move], voters: [1, 2, 6]).fact(fit: []) == confirmed(ready: 6, gone: 3, reversals: 0)
        )
    }

    @Test func `a leaving leader hands over only when its replacement has caught up`() throws {
        let copying = try reconciler(after: [move], voters: [1, 2, 3], learners: [6])
        #expect(step(copying, leader: 3, fit: [3, 2, 1]) == nil)
        #expect(step(copying, leader: 3, fit: [3, 2, 1, 6]) == .handOver(to: NodeID(2)))
    }

    @Test func `a cancelled repair ends although both of its nodes are dead`() throws {
        let copying = try reconciler(after: [move, cancel], voters: [1, 2, 3], learners: [6])
        #expect(step(copying, fit: [1, 2]) == .change([.init(.remove, ReplicaID(6))]))
        let undone = try reconciler(after: [move, cancel], voters: [1, 2, 3])
        #expect(undone.fact(fit: []) == confirmed(ready: 3, gone: 6, reversals: 1))
    }

    @Test func `a move that is cancelled too late keeps three voters while it is undone`() throws {
        let done = try reconciler(after: [move, cancel], voters: [1, 2, 6])
        #expect(step(done, fit: [1, 2, 6]) == .addLearner(ReplicaID(3), on: NodeID(3)))
        let returning = try reconciler(after: [move, cancel], voters: [1, 2, 6], learners: [3])
        #expect(step(returning, fit: [1, 2, 6]) == nil)
    }

    @Test func `a voter is demoted only if the others have a working majority`() throws {
        let demotion = ControllerCommand.voteChanged(NodeID(2), isVoter: false)
        let five = try reconciler(after: [demotion], of: .controller, voters: [1, 2, 3, 4, 5])
        #expect(step(five, fit: [1, 2, 3]) == nil)
        #expect(step(five, fit: [1, 3, 4]) == .change([.init(.addLearner, ReplicaID(2))]))
        #expect(step(five, leader: 2, fit: [2, 3, 4, 5]) == .handOver(to: NodeID(3)))
    }

    @Test func `a replica that is newer than the view is left alone`() throws {
        #expect(step(try reconciler(after: [], voters: [1, 2, 3], learners: [6]), fit: [1, 2, 3, 6]) == nil)
    }

    @Test func `a node leaves group 0 last`() throws {
        let removals: [ControllerCommand] = [.nodeRemoved(NodeID(3)), .nodeRemoved(NodeID(4))]
        let five = try reconciler(after: removals, of: .controller, voters: [1, 2, 3, 4, 5], isPlaced: false)
        #expect(step(five, fit: [1, 2, 3, 4, 5]) == .change([.init(.remove, ReplicaID(4))]))
    }

    @Test(arguments: [false, true])
    func `a learner that another learner has replaced is reported gone`(isPlaced: Bool) throws {
        let commands: [ControllerCommand] = [
            .nodeAdded(NodeID(6), isVoter: false, addresses: ["peer": "n6:1"]),
            .nodeAnnounced(NodeID(6), Incarnation(6), addresses: [:]),
            .nodeReplaced(NodeID(6), by: NodeID(7), addresses: ["peer": "n7:1"]),
            .nodeAnnounced(NodeID(7), Incarnation(7), addresses: [:]),
        ]
        let (old, new): (UInt64, UInt64) = isPlaced ? (7, 9) : (6, 7)
        let swapped = try reconciler(after: commands, voters: [1, 2, 3], learners: [new], isPlaced: isPlaced)
        #expect(swapped.departed == [.init(group, ReplicaID(old))])
    }
}

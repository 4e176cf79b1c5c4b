import KVBase
import KVClusterSimulation
import KVNode
import KVRequests
import KVShard
import Testing

@testable import KVReplication

/// Tests which of a leader's state ends with its term, and which outlives it.
struct LeaderTermTests {
    private static let group = GroupID(1)
    private let placed: ScriptedCluster
    private let leader: NodeID
    private let follower: NodeID

    init() throws {
        placed = try ScriptedCluster(seed: 1, nodes: 3, spares: 0, usesApplications: true)
        leader = try placed.leader(of: Self.group)
        follower = placed.running.filter { [leader] in $0 != leader }[0]
        try placed.put("key", "value", at: leader)
    }

    private func replica(_ id: NodeID) throws -> GroupReplica {
        try #require(try placed.node(id).hostedReplica(of: Self.group))
    }

    private func transferLeadership(from former: NodeID, to next: NodeID) throws {
        let hasBegun: Bool = try placed.ask(former) { node, done in
            done((try? node.hostedReplica(of: Self.group)?.transferLeadership(to: next)) != nil)
        }
        try #require(hasBegun)
        let elected = try replica(next)
        try placed.wait("the next leader is elected") { elected.hasAppliedItsTerm }
        try placed.run(for: .milliseconds(100))
    }

    @Test func `a term is released after a step-down, and the next election begins a new one`() throws {
        let (first, second) = (try replica(leader), try replica(follower))
        weak var term: LeaderTerm?
        term = first.leaderTerm
        #expect(term?.number == first.term)
        #expect(second.leaderTerm == nil)

        try transferLeadership(from: leader, to: follower)
        #expect(term == nil)
        #expect(second.leaderTerm?.number == second.term)

        try transferLeadership(from: follower, to: leader)
        #expect(first.leaderTerm?.number == first.term)
        #expect(first.leaderTerm?.lastTransferTarget == nil)
    }

    @Test func `a script on a worker outlives its term, and holds back the writes of a later one`() throws {
        let first = try replica(leader)
        try placed.startScript(reading: "key", at: leader, for: .seconds(3))
        try transferLeadership(from: leader, to: follower)
        #expect(first.leaderTerm == nil)
        #expect(first.executorWorker.isRunning)

        try transferLeadership(from: follower, to: leader)
        #expect(first.executorHoldsWrites)
        try placed.wait("the script ends") { !first.executorHoldsWrites }
        try placed.put("key", "later", at: leader)
        #expect(try placed.get("key", at: leader) == "later")
    }

    @Test func `a query for rows is answered if a tick comes between its lock and the end of the turn`() throws {
        let outcome: Reply.Outcome = try placed.ask(leader) { node, done in
            guard let replica = node.hostedReplica(of: Self.group) else { return }
            let origin = Origin(sink: CallbackSink { done($0.outcome) }, tag: 0, deadline: .max)
            let round = RoundID(generation: 1, counter: 1)
            // This is the state after a blocked entry has resumed, while an earlier `lock` command had timed out.
            replica.lockFetches = [
                LockFetch(round: round, shard: ShardID(0), slots: [], query: RowQuery(), origin: origin)
            ]
            replica.noteLockChange()
            replica.askForTurn()
            replica.leaderTerm?.locks.uncertainThrough = replica.appliedIndex
            replica.lockKeeper?.tick()
        }
        // The round holds no lock, so it gets no rows.
        #expect(outcome == .conditionFailed)
    }
}

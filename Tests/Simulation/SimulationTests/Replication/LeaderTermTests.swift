import KVBase
import KVNode
import KVRequests
import KVShard
import Testing

@testable import KVClusterSimulation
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

    @Test func `a write does not overtake its client's script that was on a worker at the step-down`() throws {
        let replies = ReplyLog()
        let script = RequestBatch([.get("key"), .set("key", to: "script")]).asProgram(isCommitted: true)
        try placed.startScript(script, at: leader, to: replies, for: .seconds(1))
        try transferLeadership(from: leader, to: follower)
        placed.send(RequestBatch(writing: "key", Array("later".utf8), tag: 1), at: leader, to: replies)
        try placed.wait("both are answered") { replies.successes.count == 2 }
        #expect(try placed.get("key", at: follower) == "later")
    }

    @Test func `writes keep their order if a leader hears of its successor between them`() throws {
        let (replies, next) = (ReplyLog(), try replica(follower))
        let hasBegun: Bool = try placed.ask(leader) { [follower] node, done in
            done((try? node.hostedReplica(of: Self.group)?.transferLeadership(to: follower)) != nil)
        }
        try #require(hasBegun)
        try #require(placed.run(for: .seconds(1), inStepsOf: .microseconds(10)) { next.role != .follower })
        // The paused leader then gets both writes and the news of the election in one turn.
        placed.pause(leader)
        placed.send(RequestBatch(writing: "key", Array("first".utf8), tag: 1), at: leader, to: replies)
        try placed.wait("the next leader is elected") { next.hasAppliedItsTerm }
        try placed.run(for: .milliseconds(100))
        placed.send(RequestBatch(writing: "key", Array("second".utf8), tag: 2), at: leader, to: replies)
        placed.resume(leader)
        try placed.wait("both are answered") { replies.successes.count == 2 }
        #expect(try placed.get("key", at: follower) == "second")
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

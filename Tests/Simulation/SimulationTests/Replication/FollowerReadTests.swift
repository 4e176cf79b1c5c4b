import KVBase
import KVController
import KVNodeCore
import KVRaft
import KVRequests
import KVTestSupport
import Testing

@testable import KVClusterSimulation

@Suite struct `reads at a follower` {
    private struct Stage {
        let placed: ScriptedCluster
        let leader: NodeID
        let follower: NodeID
        let group = GroupID(1)

        init(_ configure: (inout NodeSettings) -> Void = { _ in }) throws {
            placed = try ScriptedCluster(seed: 1, nodes: 3, spares: 0, configure: configure)
            let leader = try placed.leader(of: group)
            self.leader = leader
            follower = try #require(placed.running.first { $0 != leader })
            try placed.put("k", "old", at: leader)
        }

        /// How many reads the follower has taken, and how many of them it has passed on.
        var counts: [Int] {
            get throws {
                let replica = try #require(try placed.node(follower).hostedReplica(of: group))
                return [Int(replica.readsAtFollower), Int(replica.readsPassedToLeader)]
            }
        }
    }

    @Test func `the follower itself returns each write that was just acknowledged`() throws {
        let stage = try Stage()
        for number in 1...20 {
            try stage.placed.put("k", "\(number)", at: stage.leader)
            #expect(try stage.placed.get("k", at: stage.follower) == "\(number)")
        }
        #expect(try stage.counts == [20, 0])
    }

    @Test(.thorough) func `each planted bug breaks its invariant in a seed that passes without the bug`() throws {
        try RecordedBug.checkAll(in: "follower-bugs.txt", SimulationOptions())
    }

    @Test(arguments: BugPatches.withoutAndWith)
    func `a deposed leader and one of its four followers serve an old value only with the planted bug`(
        isPlanted: Bool
    ) throws {
        let placed = try ScriptedCluster(seed: 1, nodes: 5, spares: 0) {
            ($0.placement.replicas, $0.placement.divide) = (.all, .never)
            if isPlanted { $0.group.plantedBugs = [.answersFollowerWithoutQuorum] }
        }
        let leader = try placed.leader(of: GroupID(1))
        let others = placed.running.filter { $0 != leader }
        try placed.put("k", "old", at: leader)
        try placed.run(for: .milliseconds(100))
        // Paused, the two do not notice that the majority has moved on.
        for id in [leader, others[0]] {
            placed.pause(id)
            for other in others.dropFirst() { placed.cut(id, other) }
        }
        try placed.run(for: .seconds(2))
        try placed.put("k", "new", at: others[1])
        for id in [leader, others[0]] { placed.resume(id) }
        let value = try? placed.get("k", at: others[0])
        #expect((value == "old") == isPlanted)
    }

    @Test func `the setting sends all reads to the leader`() throws {
        let stage = try Stage { $0.group.followerReads = false }
        #expect(try stage.placed.get("k", at: stage.follower) == "old")
        #expect(try stage.counts == [0, 0])
    }

    @Test func `a follower that hears nothing of its group never returns an old value`() throws {
        let stage = try Stage()
        stage.placed.deafen(stage.follower, to: stage.group, for: .seconds(1))
        try stage.placed.put("k", "new", at: stage.leader)
        #expect(try stage.placed.get("k", at: stage.follower) == "new")
    }

    @Test func `a follower that knows no leader takes no read`() throws {
        let stage = try Stage()
        stage.placed.deafen(stage.follower, to: stage.group, for: .milliseconds(1_500))
        try stage.placed.run(for: .seconds(1))
        #expect(try stage.placed.get("k", at: stage.follower) == "old")
        #expect(try stage.counts == [0, 0])
    }

    @Test func `after one request for an index has failed, further reads do not wait for theirs`() throws {
        let stage = try Stage()
        stage.placed.cluster.network.intercepts = { [group = stage.group] message, _, _ in
            if case .raft(group, let request) = message { request.payload.kind == .readIndex } else { false }
        }
        for _ in 0..<5 { #expect(try stage.placed.get("k", at: stage.follower) == "old") }
        #expect(try stage.counts == [1, 0])
    }

    @Test func `a lagging follower forwards reads until it has caught up`() throws {
        let stage = try Stage()
        let placed = stage.placed
        placed.stallLog(of: stage.follower, for: .milliseconds(800))
        try placed.put("k", "new", at: stage.leader)
        let start = placed.world.now
        for _ in 0..<5 { #expect(try placed.get("k", at: stage.follower) == "new") }
        #expect(placed.world.now - start < 150_000_000)
        #expect(try stage.counts == [1, 1])

        try placed.run(for: .seconds(3))
        #expect(try placed.get("k", at: stage.follower) == "new")
        #expect(try stage.counts == [2, 1])
    }

    @Test func `a leader that sends no time gets the reads`() throws {
        let stage = try Stage()
        let network = stage.placed.cluster.network
        network.intercepts = { [unowned network] message, from, to in
            guard case .raft(let group, var answer) = message,
                case .readIndexResponse(let request, let index, let time) = answer.payload, time > 0
            else { return false }
            answer.payload = .readIndexResponse(request: request, index: index)
            network.resend(.raft(group, answer), from: from, to: to)
            return true
        }
        for _ in 0..<3 { #expect(try stage.placed.get("k", at: stage.follower) == "old") }
        #expect(try stage.counts == [1, 1])
    }

    @Test func `a key is gone as soon as the leader's clock has passed its expiry`() throws {
        let stage = try Stage()
        var batch = RequestBatch()
        Array("k".utf8).withUnsafeBytes { batch.put($0, $0, tag: 0, expiry: .after(milliseconds: 500)) }
        _ = try stage.placed.submit(batch, at: stage.leader)[0].get()
        try stage.placed.run(for: .milliseconds(400))
        #expect(try stage.placed.get("k", at: stage.follower) == "k")
        try stage.placed.run(for: .milliseconds(101))
        #expect(try stage.placed.get("k", at: stage.follower) == nil)
    }
}

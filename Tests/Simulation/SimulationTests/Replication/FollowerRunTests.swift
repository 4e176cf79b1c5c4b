import KVBase
import KVClusterSimulation
import KVController
import KVEtcd
import KVNode
import KVReplication
import KVRequests
import KVService
import Testing

@Suite struct `a follower that applies entries in runs` {
    private struct Stage {
        static let writeCount = 40

        let placed: ScriptedCluster
        let leader: NodeID
        let follower: NodeID
        let replica: GroupReplica

        init(appliesInRuns: Bool = true) throws {
            let placed = try ScriptedCluster(seed: 1, nodes: 3, spares: 0) {
                $0.group.followersApplyInRuns = appliesInRuns
            }
            let leader = try placed.leader(of: GroupID(1))
            let follower = try #require(placed.running.first { $0 != leader })
            replica = try #require(try placed.node(follower).hostedReplica(of: GroupID(1)))
            (self.placed, self.leader, self.follower) = (placed, leader, follower)
        }

        /// Writes the numbers up to `writeCount`, and returns the most entries that waited at the follower.
        @discardableResult
        func write(before step: () throws -> Void = {}) throws -> Int {
            var longest = 0
            for number in 1...Self.writeCount {
                try step()
                try placed.put("k", "\(number)", at: leader)
                longest = max(longest, replica.queues.applyEntries)
            }
            return longest
        }
    }

    @Test(arguments: [false, true])
    func `lets entries wait only with the setting`(isOn: Bool) throws {
        let longest = try Stage(appliesInRuns: isOn).write()
        #expect((longest > 0) == isOn)
    }

    @Test func `applies the last write although no other follows`() throws {
        let stage = try Stage()
        try stage.write()
        try stage.placed.run(for: .milliseconds(100))
        #expect(try stage.placed.get("k", at: stage.follower, .stale) == "\(Stage.writeCount)")
    }

    @Test func `serves a linearizable read itself`() throws {
        let stage = try Stage()
        try stage.write()
        #expect(try stage.placed.get("k", at: stage.follower) == "\(Stage.writeCount)")
        #expect(stage.replica.readsAtFollower == 1 && stage.replica.readsPassedToLeader == 0)
    }

    @Test func `lets no entry wait while it serves stale reads`() throws {
        let stage = try Stage()
        let longest = try stage.write { _ = try stage.placed.get("k", at: stage.follower, .stale) }
        #expect(longest == 0)
    }

    @Test func `lets no entry wait once the change stream is on`() throws {
        let stage = try Stage()
        try stage.placed.order { $0.keepChanges(.standard, completion: $1) }
        try stage.placed.run(for: .seconds(1))
        #expect(try stage.write() == 0)
    }

    @Test func `lets no entry wait once its group holds an etcd keyspace`() throws {
        let stage = try Stage()
        let shard = try #require(stage.placed.state.shardMap).shard(of: Slot(key: Array("k".utf8)))
        let (keyspace, put) = (Int(shard.rawValue), EtcdCommand.step(.put(EtcdPut([1], [2]))))
        _ = try stage.placed.ask(stage.leader) { $0.etcdKeyspace(keyspace).run(put, completion: $1) }.get()
        try stage.placed.run(for: .seconds(1))
        #expect(try stage.write() == 0)
    }

    @Test func `applies what is committed although it hears no more of its leader`() throws {
        let stage = try Stage()
        for _ in 0..<Stage.writeCount where stage.replica.queues.applyEntries == 0 {
            try stage.placed.put("k", "v", at: stage.leader)
        }
        try #require(stage.replica.queues.applyEntries > 0)
        stage.placed.deafen(stage.follower, to: GroupID(1), for: .seconds(1))
        try stage.placed.run(for: .milliseconds(50))
        #expect(stage.replica.queues.applyEntries == 0)
    }
}

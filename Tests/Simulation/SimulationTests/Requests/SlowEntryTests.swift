import KVBase
import KVNode
import KVRequests
import Testing

@testable import KVClusterSimulation

@Suite struct `reads next to a slow entry` {
    private struct Stage {
        let placed: ScriptedCluster
        let clients: TurnClients

        /// Commits a write of `a` and `b`, which the clients' node then prepares for half a second.
        init(viaViews: Bool, atFollower: Bool) throws {
            placed = try ScriptedCluster(seed: 1, nodes: 3, spares: 0) { $0.shardCount = 1 }
            let leader = try placed.leader(of: GroupID(1))
            let node = try #require(placed.running.first { ($0 != leader) == atFollower })
            clients = try TurnClients(placed, at: node)
            clients.isCurrent = !viaViews
            for key in ["a", "b", "c", "d"] { try placed.put(key, "old", at: leader) }
            let host = placed.cluster.host(node)
            host.slowReadNanoseconds = 500_000_000
            _ = clients.send([.set("a", to: "new"), .set("b", to: "new")], joining: 2)
            try placed.wait("a worker prepares the entry", seconds: 1) { host.slowReadNanoseconds == nil }
        }

        func read(_ keys: String...) throws -> TurnClients.Connection {
            let reader = clients.send(keys.map(KeyCommand.get))
            try clients.run(milliseconds: 60)
            return reader
        }
    }

    private func run(viaViews: Bool, atFollower: Bool = false, _ body: (Stage) throws -> Void) throws {
        try LimitScope([.stepKeys: 1]).enter { try body(try Stage(viaViews: viaViews, atFollower: atFollower)) }
    }

    @Test(arguments: [false, true])
    func `only a read of another slot passes the entry`(viaViews: Bool) throws {
        try run(viaViews: viaViews) { stage in
            let (changed, other) = (try stage.read("a"), try stage.read("c"))
            #expect([changed.replies.count, other.replies.count] == [0, 1])
            #expect(stage.clients.node.readsPastSlowEntries == 1)
            #expect(try stage.clients.values(of: changed) + stage.clients.values(of: other) == ["new", "old"])
        }
    }

    @Test(arguments: [false, true])
    func `a read stays behind its connection's waiting read`(viaViews: Bool) throws {
        try run(viaViews: viaViews) { stage in
            let reader = try stage.read("c", "a", "d")
            #expect(Array(reader.replies.keys) == [0])
            #expect(try stage.clients.values(of: reader) == ["old", "new", "old"])
        }
    }

    @Test(arguments: [false, true])
    func `a read waits for a write that was committed behind the entry`(viaViews: Bool) throws {
        try run(viaViews: viaViews) { stage in
            _ = stage.clients.send([.set("c", to: "new")])
            try stage.clients.run(milliseconds: 30)
            let (changed, other) = (try stage.read("c"), try stage.read("d"))
            #expect([changed.replies.count, other.replies.count] == [0, 1])
            #expect(try stage.clients.values(of: changed) == ["new"])
        }
    }

    @Test(arguments: [false, true])
    func `a follower forwards a read that must wait for the entry`(viaViews: Bool) throws {
        try run(viaViews: viaViews, atFollower: true) { stage in
            let reader = try stage.read("a")
            try stage.clients.run(milliseconds: 100)
            #expect(try reader.replies.values.map { try $0.get() } == ["new"])
        }
    }

    @Test func `no read passes an entry that clears its shard`() throws {
        try run(viaViews: false) { stage in
            stage.clients.node.submit(ShardRequest.clear) { (_: Result<Bool, ServiceError>) in }
            try stage.clients.run(milliseconds: 30)
            let reader = try stage.read("c")
            #expect(reader.replies.isEmpty)
            #expect(try stage.clients.values(of: reader) == [nil])
        }
    }
}

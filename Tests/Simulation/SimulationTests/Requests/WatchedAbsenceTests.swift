import KVBase
import KVController
import KVNode
import KVNodeCore
import KVOperations
import KVRequests
import KVSimulation
import Testing

@testable import KVClusterSimulation

/// A client at the follower watches the absent key `b`, while a client at the leader changes keys.
@Suite struct `WATCH of an absent key` {
    enum Exec: CaseIterable {
        case write, read, acrossGroups, inSession
    }

    private static let visits = [
        ["SET b 1", "DEL b"], ["MULTI", "SET b 1", "DEL b", "EXEC"], ["RPUSH b x", "LPOP b"],
        ["SET b 1", "RENAME b {b}2"], ["SET b 1", "RENAME b d"], ["SET b 1", "MOVE b 1"], ["SET b 1", "FLUSHDB"],
        ["SET b 1", "FLUSHALL"], ["SET b 1", "EXPIRE b -1"], ["SET b 1 PX 1"],
    ]

    private let redis: ScriptedRedis
    private let watcher = ScriptedRedis.follower
    private let other = ScriptedRedis.leader
    private var shard: ShardID { redis.placed.state.shardMap?.shard(of: Slot(key: Array("b".utf8))) ?? ShardID(0) }

    init() throws { redis = try ScriptedRedis(isDivided: true) }

    /// Watches `b`, calls `meanwhile`, and returns whether EXEC has run.
    private func commits(_ exec: Exec = .write, after meanwhile: () throws -> Void) throws -> Bool {
        let session = exec == .inSession ? try redis.ask(["KV.SESSION OPEN"], at: watcher)[0].description : ""
        #expect(try redis.ask(["DEL {b}out", "WATCH b {b}quiet"], at: watcher)[1] == .ok)
        try meanwhile()
        let commands =
            switch exec {
            case .write: ["SET {b}out 1", "EXEC"]
            case .read: ["GET b", "EXEC"]
            case .acrossGroups: ["SET {b}out 1", "SET c 1", "EXEC"]
            case .inSession: ["SET {b}out 1", "KV.SESSION DO \(session.filter(\.isNumber)) 1 1 EXEC"]
            }
        let reply = try #require(try redis.ask(["MULTI"] + commands, at: watcher).last)
        try #require(reply.errorLine == nil, "\(reply)")
        #expect(try redis.ask(["EXISTS {b}out"], at: watcher) == [.integer(reply == .null || exec == .read ? 0 : 1)])
        return reply != .null
    }

    private func run(_ commands: [String], thenWait milliseconds: Int = 3) throws {
        try #require(try redis.ask(commands, at: other).allSatisfy { $0.errorLine == nil })
        try redis.placed.run(for: .milliseconds(milliseconds))
    }

    @Test(arguments: Exec.allCases) func `EXEC fails if the key has existed meanwhile`(_ exec: Exec) throws {
        for visit in Self.visits {
            #expect(try !commits(exec) { try run(visit) }, "\(visit)")
            #expect(try commits(exec) {}, "after \(visit)")
        }
        // By then, the expired row has been removed.
        #expect(try !commits(exec) { try run(["SET b 1 PX 1"], thenWait: 1_000) })
        try redis.placed.checkReplicas()
    }

    @Test(arguments: Exec.allCases) func `EXEC runs if the key has stayed absent`(_ exec: Exec) throws {
        let others = [
            ["SET {b}2 1", "DEL {b}2"], ["DEL b"], ["FLUSHALL"], ["SELECT 1", "SET b 1", "FLUSHDB", "SELECT 0"],
        ]
        for commands in others { #expect(try commits(exec) { try run(commands) }, "\(commands)") }
        try run(["SET b 1 PX 1"])
        #expect(try commits(exec) { try redis.placed.run(for: .seconds(1)) })
    }

    @Test func `EXEC sees a removal that is not applied yet`() throws {
        let script = try redis.load("redis.call('set', KEYS[1], 1) return redis.call('del', KEYS[1])") + " 1 b"
        try run([script, script])
        let replies = try redis.ask(["WATCH b", script, script, "MULTI", "SET b 2", "EXEC", "EXISTS b"], at: watcher)
        #expect(replies.suffix(2) == [.null, .integer(0)])
    }

    @Test func `a new leader remembers the removals`() throws {
        #expect(try commits { try redis.placed.lead(GroupID(1), at: NodeID(3)) })
        let isCommitted = try commits {
            try run(Self.visits[0])
            try redis.placed.lead(GroupID(1), at: watcher)
        }
        #expect(!isCommitted)
    }

    @Test func `a restart hides no removal`() throws {
        let isCommitted = try commits {
            try run(Self.visits[0], thenWait: 100)
            redis.placed.restart(NodeID(3))
            try redis.placed.run(for: .seconds(2))
            try redis.placed.lead(GroupID(1), at: NodeID(3))
        }
        #expect(!isCommitted)
    }

    @Test func `a split hides no removal`() throws {
        for _ in 0..<3 {
            let isCommitted = try commits {
                try run(Self.visits[0])
                try redis.placed.splitNow(shard)
            }
            #expect(!isCommitted)
            #expect(try commits {})
        }
    }

    @Test func `a move hides no removal`() throws {
        let (placed, shard) = (redis.placed, shard)
        let isCommitted = try commits {
            try run(Self.visits[0])
            try placed.order { $0.place(.move(shard, to: GroupID(2)), isDryRun: false, completion: $1) }
            try placed.wait("the move settles") { !placed.state.isMovingShards(GroupID(1)) }
        }
        #expect(!isCommitted)
        #expect(try commits {})
    }
}

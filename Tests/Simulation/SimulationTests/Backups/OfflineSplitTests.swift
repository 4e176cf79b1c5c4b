import KVBase
import KVController
import KVEnvironment
import KVInspection
import KVNodeCore
import KVOperations
import KVRequests
import KVService
import KVSimulation
import Testing

@testable import KVClusterSimulation

/// `kvctl recover` and `walreplay` on the directory of a node whose shards have split.
struct OfflineSplitTests {
    private static let keyCount = 48

    private func split(_ shards: [UInt32], in placed: ScriptedCluster) throws {
        for shard in shards {
            // A shard cannot be split again until it is clean.
            try placed.run(for: .seconds(2))
            try placed.order { $0.split(ShardID(shard), isDryRun: false, completion: $1) }
            try placed.wait("the split ends") { placed.state.plannedSplit == nil }
        }
        try placed.run(for: .milliseconds(500))
    }

    private func stop(_ placed: ScriptedCluster) {
        placed.permitDataLoss()
        for id in placed.running { placed.crash(id, .keepAll) }
    }

    @Test(arguments: [nil, GroupID.controller, GroupID(1)])
    func `a node recovers alone, whichever group has missed the splits`(deaf: GroupID?) throws {
        let placed = try ScriptedCluster(seed: 2, nodes: 3)
        try placed.write(keys: Self.keyCount)
        try placed.run(for: .milliseconds(500))
        let survivor = try placed.nodeWithoutLeaders()
        if let deaf { placed.deafen(survivor, to: deaf, for: .seconds(9)) }
        try split([3, 0, 8], in: placed)
        #expect(try placed.node(survivor).controllerState.shardMap?.shardCount == (deaf == .controller ? 8 : 11))
        stop(placed)
        // An interrupted recovery is repeated.
        for _ in 0..<2 { try placed.recover(survivor) }
        placed.start(survivor)
        try placed.run(for: .seconds(5))
        #expect(try placed.node(survivor).controllerState.shardMap?.ranges.cuts == [7168, 1024, 7680])
        try placed.verify(keys: Self.keyCount)
        try placed.write(keys: Self.keyCount)
    }

    @Test func `a recovery is refused if group 0 has also missed a move of a half`() throws {
        let placed = try ScriptedCluster(seed: 2, nodes: 3)
        try placed.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        try placed.order { $0.changePlacement(.addGroup(like: GroupID(1)), isDryRun: false, completion: $1) }
        try placed.run(for: .seconds(3))
        let survivor = try placed.nodeWithoutLeaders()
        placed.deafen(survivor, to: .controller, for: .seconds(30))
        try split([3], in: placed)
        try placed.order { $0.place(.move(ShardID(8), to: GroupID(2)), isDryRun: false, completion: $1) }
        try placed.run(for: .seconds(2))
        stop(placed)
        let refusal = #expect(throws: NodeError.self) { try placed.recover(survivor) }
        #expect("\(refusal as Any)".contains("has split shards"))
    }

    @Test func `survivors follow a node that has added a split to group 0`() throws {
        let placed = try ScriptedCluster(seed: 5, nodes: 6) { $0.placement.replicas = .three }
        try placed.write(keys: Self.keyCount)
        try placed.waitForRest()
        try placed.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        try placed.run(for: .seconds(1))
        let group = try #require(placed.state.shardMap).owner(of: ShardID(3)).group
        let leaders = [try placed.leader(of: .controller), try placed.leader(of: group)]
        let first = try #require(placed.state.nodes(of: group).first { !leaders.contains($0) })
        placed.deafen(first, to: .controller, for: .seconds(4))
        try split([3], in: placed)
        stop(placed)
        let ticket = try #require(try placed.recover(first))
        #expect("\(ticket)".hasSuffix(":9") && RecoveryTicket("\(ticket)")?.description == "\(ticket)")
        // The other nodes have the real entries, so a ticket that admits them must name a later index.
        let prefix = "\(ticket.cluster):9999"
        let refusal = #expect(throws: NodeError.self) { try placed.recover(leaders[1], following: .init(prefix)) }
        #expect("\(refusal as Any)".contains("has split shards"))
        let others = placed.state.nodes.keys.sorted().filter { $0 != first }
        for id in others { try placed.recover(id, following: .init(prefix + ":9")) }
        for id in [first] + others { placed.start(id) }
        try placed.run(for: .seconds(8))
        for id in placed.running { #expect(try placed.node(id).controllerState.shardMap?.ranges.cuts == [7168]) }
        try placed.verify(keys: Self.keyCount)
    }

    @Test func `walreplay shows splits, and makes them in older tablets from a salvaged log`() throws {
        let placed = try ScriptedCluster(seed: 3, nodes: 3) { $0.group.retainedLogBytes = 16 << 20 }
        try placed.write(keys: Self.keyCount / 2, valueBytes: 10)
        let older = placed.disk(of: NodeID(1)).copy()
        try split([3, 8], in: placed)
        try placed.write(keys: Self.keyCount, valueBytes: 10)
        try placed.run(for: .seconds(2))
        stop(placed)
        let newer = placed.disk(of: NodeID(1))
        func run(on disk: SimulatedFileSystem, _ body: (WALReplay, ToolEnvironment) throws -> ToolExit) throws -> String
        {
            var bytes: [UInt8] = []
            let (output, clock) = (Output(.table) { bytes += $0 }, placed.cluster.hosts[0].clock)
            _ = try body(
                WALReplay(disk, output),
                .init(fileSystem: disk, clock: clock, randomness: SeededRandomness(seed: 9))
            )
            output.flush()
            return String(decoding: bytes, as: UTF8.self)
        }
        let records = try run(on: newer) { tool, _ in try tool.records(["data/log"], .init()) }
        for text in ["splitPlanned shard 3 cut 7168", "order split cut 7680 upper 9", "shardSplit cut 7680"] {
            #expect(records.contains(text))
        }
        try older.createDirectory("later")
        for name in try newer.list("data/log") {
            try older.replace("later/" + name, with: newer.readAll("data/log/" + name))
        }
        _ = try run(on: older) { tool, _ in try tool.salvage("later", into: "salvaged") }
        let results = try [(older, "salvaged"), (newer, "data/log")].map { disk, log in
            var options = WALReplay.ReplayOptions()
            options.logDirectory = log
            let table = try run(on: disk) { try $0.replay("data", into: "out", options, $1) }
            // The last columns are the revision, the hash and the number of keys.
            return table.split(separator: "\n").filter { $0.contains("out/") }.map {
                $0.split(separator: " ").suffix(3)
            }
        }
        #expect(results[0].count == 10 && results[0] == results[1])
        #expect(results[0].compactMap { Int($0.last ?? "") }.reduce(0, +) == Self.keyCount)
    }
}

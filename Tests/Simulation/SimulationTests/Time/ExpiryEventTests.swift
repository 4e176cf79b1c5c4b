import KVBase
import KVClusterSimulation
import KVNode
import KVRequests
import KVService
import Testing

/// Each expired key is reported once, within a second of its expiry or of its group becoming available again.
@Suite struct `expired events` {
    private static let keys = (100..<160).map { "lease-\($0)" }
    private static let channel = Subscription(.channel, Array("__keyevent@0__:expired".utf8))

    private let placed: ScriptedCluster

    init() throws {
        placed = try ScriptedCluster(seed: 5, nodes: 3, spares: 0) { settings in
            settings.keyspaceFlags = [.keyevent, .expired]
        }
    }

    /// The values fill several memtables, so that some keys are in tables.
    private func write(lifetime: (Int) -> UInt64) throws {
        for (number, key) in Self.keys.enumerated() {
            var batch = RequestBatch()
            Array(key.utf8).withUnsafeBytes { key in
                [UInt8](repeating: 1, count: 1_500).withUnsafeBytes {
                    batch.put(key, $0, tag: 0, expiry: .after(milliseconds: lifetime(number)))
                }
            }
            _ = try placed.submit(batch, at: NodeID(1))[0].get()
        }
    }

    private func listen(at id: NodeID) throws -> SimulatedListener {
        try SimulatedListener(placed.node(id).messageHub, Self.channel)
    }

    private func run(until nanoseconds: UInt64) throws {
        try #require(placed.world.now < nanoseconds)
        try placed.run(for: .nanoseconds(nanoseconds - placed.world.now))
    }

    @Test(arguments: [false, true]) func `follow a failover or a restart`(restartsAll: Bool) throws {
        try write { $0 % 2 == 0 ? 3_000 : 12_000 }
        let written = placed.world.now
        let stopped = restartsAll ? placed.running : [try placed.leader(of: GroupID(1))]
        for id in stopped { placed.crash(id) }
        if restartsAll {
            try placed.run(for: .seconds(4))
            for id in stopped { placed.start(id) }
        }
        try placed.wait("a node runs") { !placed.running.isEmpty }
        let listener = try listen(at: placed.running[0])
        _ = try placed.leader(of: GroupID(1))
        try run(until: max(placed.world.now, written + 3_000_000_000) + 1_000_000_000)
        let early = Self.keys.enumerated().filter { $0.offset % 2 == 0 }.map(\.element)
        #expect(try listener.heard().sorted() == early)
        try run(until: written + 13_000_000_000)
        #expect(try listener.heard().sorted() == Self.keys.filter { !early.contains($0) })
    }

    @Test(arguments: [false, true]) func `follow their shards to another group`(expiresMeanwhile: Bool) throws {
        let (source, target) = (GroupID(1), GroupID(2))
        try placed.order { $0.changePlacement(.addGroup(like: source), isDryRun: false, completion: $1) }
        try placed.run(for: .seconds(2))
        let listener = try listen(at: NodeID(2))
        try write { expiresMeanwhile ? 1_000 + 25 * UInt64($0) : 15_000 }
        let written = placed.world.now
        if expiresMeanwhile { try placed.run(for: .milliseconds(900)) }
        for step in [ParsedShardChange.join(target), .leave(source)] {
            try placed.order { $0.place(step, isDryRun: false, completion: $1) }
            try placed.wait("the moves settle") { !placed.state.isMovingShards(source) }
        }
        #expect(placed.state.shardMap?.owners.allSatisfy { $0.group == target } == true)
        let expired = written + (expiresMeanwhile ? 2_500_000_000 : 15_000_000_000)
        try run(until: max(placed.world.now, expired) + 1_000_000_000)
        #expect(try listener.heard().sorted() == Self.keys)
    }
}

import KVBase
import KVController
import KVNode
import KVRequests
import KVService
import KVSimulation
import Testing

@testable import KVClusterSimulation

@Suite struct `the keys that a cluster evicts` {
    enum Reader: CaseIterable { case client, script, listClient }

    @Test(arguments: [EvictionPolicy.allKeysLRU, .allKeysLFU], Reader.allCases)
    func `are not those that were read`(policy: EvictionPolicy, reader: Reader) throws {
        let cache = try CacheCluster(runsScripts: true)
        try cache.set(policy)
        // The keys that are read are the oldest ones, so only their reads can save them.
        let read = CacheCluster.names("{a}read", 8)
        for name in read {
            try cache.send(
                request(
                    reader == .listClient
                        ? .collection(.rpush, [name, CacheCluster.value]) : .set(name, to: CacheCluster.value)
                )
            )
        }
        for round in 0..<8 {
            try cache.write(CacheCluster.names("unread-\(round)", 10))
            try cache.placed.run(for: .milliseconds(250))
            for name in read {
                let batch = request(reader == .listClient ? .collection(.lrange, [name, "0", "-1"]) : .get(name))
                try cache.send(reader == .script ? batch.asProgram(isCommitted: true) : batch)
            }
        }
        try cache.expectFull()
        #expect(try cache.names().filter(read.contains) == read)
    }

    @Test func `are not those that writes have used without changing them`() throws {
        let (cache, value) = (try CacheCluster(runsScripts: true), CacheCluster.value)
        try cache.set(.allKeysLRU)
        let keys: [(name: String, creation: KeyCommand, use: KeyCommand)] = [
            ("{a}1", .set("{a}1", to: value), .put("{a}1", .absent)),
            ("{a}2", .set("{a}2", to: value), .copy("{a}2", to: "{a}copy")),
            ("{a}3", .collection(.hset, ["{a}3", "f", value]), .collection(.hgetex, ["{a}3", "FIELDS", "1", "f"])),
            ("{a}4", .collection(.sadd, ["{a}4", "m"]), .collection(.sadd, ["{a}4", "m"])),
            ("{a}5", .collection(.sadd, ["{a}5", value]), .collection(.sunionstore, ["{a}union", "{a}5"])),
            ("{a}6", .collection(.sadd, ["{a}6", "l", "m", value]), .collection(.srem, ["{a}6", "other"])),
        ]
        for key in keys { try cache.send(request(key.creation)) }
        let before = try cache.names()
        for round in 0..<8 {
            try cache.write(CacheCluster.names("unused-\(round)", 10))
            try cache.placed.run(for: .milliseconds(250))
            // Check before the uses, because some of them would create an evicted key again.
            try #require(try cache.names().filter(before.contains) == keys.map(\.name))
            for key in keys { try cache.send(request(key.use)) }
        }
        try cache.expectFull(slack: 2)
    }

    @Test func `have an expiry under a volatile policy, which otherwise reports the database as full`() throws {
        let (cache, lasting) = (try CacheCluster(), CacheCluster.names("lasting", 50))
        func expectFull(_ databases: DatabaseSet) throws {
            try cache.placed.run(for: .seconds(1))
            for id in cache.placed.running { #expect(try cache.status(at: id).full == databases) }
        }
        try cache.set(.volatileLRU)
        try cache.write(lasting)
        try expectFull(DatabaseSet(CacheCluster.database))
        #expect(try cache.names() == lasting)

        try cache.write(Array(lasting[30...]), CacheCluster.longLife)
        try expectFull(.none)
        try cache.expectFull()
        #expect(try cache.names().starts(with: lasting[..<30]))
    }

    @Test func `are told once each, as a keyspace event and in the change stream`() throws {
        let flags = try #require(KeyspaceFlags(letters: "Ee"))
        let (cache, written) = (try CacheCluster { $0.keyspaceFlags = flags }, CacheCluster.names("key", 60))
        let placed = cache.placed
        let leader = try placed.leader(of: GroupID(1))
        let follower = try #require(placed.running.first { $0 != leader })
        let channel = Subscription(.channel, Array("__keyevent@1__:evicted".utf8))
        let listener = try SimulatedListener(placed.node(follower).messageHub, channel)
        func changes(from start: ChangeQuery.Start) throws -> ChangePage {
            let query = ChangeQuery(.all, from: start, limit: 1_000, waitMilliseconds: 0)
            return try placed.ask(follower) { node, done in _ = node.changes(query, completion: done) }.get()
        }
        try placed.order { $0.keepChanges(.standard, completion: $1) }
        let start = try changes(from: .now).position
        try cache.set(.allKeysRandom)
        try cache.write(written)
        try cache.expectFull()

        let gone = Set(written).subtracting(try cache.names()).sorted()
        #expect(try listener.heard().sorted() == gone)
        let removals = try changes(from: .after(start)).events.filter { $0.kind != .set }
        #expect(removals.map { String(decoding: $0.key, as: UTF8.self) }.sorted() == gone)
        #expect(removals.allSatisfy { $0.kind == .evicted && $0.database == CacheCluster.database && $0.type == nil })
        for id in placed.running { #expect(try placed.node(id).measurements.storage.evictedKeys == UInt64(gone.count)) }
    }

    @Test func `include a list that exceeds the limit, even if clients never stop pushing to it`() throws {
        let (cache, small) = (try CacheCluster(), CacheCluster.names("small", 10))
        try cache.set(.allKeysLRU)
        try cache.write(small)
        try cache.placed.run(for: .milliseconds(500))
        let push = request(.collection(.rpush, ["{queue}", String(repeating: "x", count: 200)]))
        let clients = try repeating(push, in: cache)
        try cache.placed.wait("ten times the limit is pushed") { clients.answered >= 1_000 }
        clients.isStopped = true
        #expect(try cache.keys().bytes < 5 * CacheCluster.limit)
    }

    @Test func `go while scripts run without a pause`() throws {
        let cache = try CacheCluster(runsScripts: true)
        try cache.set(.allKeysLRU)
        try cache.placed.run(for: .milliseconds(500))
        let clients = try repeating(request(.set("{counter}", to: "1")).asProgram(isCommitted: true), in: cache)
        try cache.placed.wait("the scripts run") { clients.answered >= 20 }
        try cache.write(CacheCluster.names("key", 80))
        try cache.placed.run(for: .milliseconds(400))
        clients.isStopped = true
        #expect(try cache.keys().bytes <= CacheCluster.limit)
    }

    private func repeating(_ request: RequestBatch, in cache: CacheCluster) throws -> RepeatingClients {
        let leader = try cache.placed.node(cache.placed.leader(of: GroupID(1)))
        return RepeatingClients(8, at: leader, in: cache.placed.world, request)
    }

    private func request(_ command: KeyCommand) -> RequestBatch {
        var batch = RequestBatch()
        command.append(to: &batch, in: CacheCluster.database)
        return batch
    }

    @Test func `have a bound on their size, at any node and however well they compress`() throws {
        let cache = try CacheCluster()
        try cache.write(CacheCluster.names("key", 400))
        let bytes = try cache.keys().bytes
        for id in cache.placed.running {
            let bound: UInt64? = try cache.placed.ask(id) { node, done in node.eviction?.boundSize(completion: done) }
            #expect((bound ?? 0) >= bytes)
        }
    }
}

import KVBase
import KVController
import KVNode
import KVRequests
import KVService
import KVSimulation
import Testing

@testable import KVClusterSimulation

@Suite struct `the limit of a cache` {
    private let source = GroupID(1)
    private let target = GroupID(2)

    @Test func `holds while its shards move to another group`() throws {
        let (cache, protected) = (try CacheCluster(), CacheCluster.names("protected", 50))
        let placed = cache.placed
        try cache.write(protected, in: .first)
        try cache.addGroup()
        try cache.set(.allKeysLRU)
        try cache.write(CacheCluster.names("early", 40))
        var round = 0
        for step in [ParsedShardChange.join(target), .leave(source)] {
            try placed.order { $0.place(step, isDryRun: false, completion: $1) }
            repeat {
                round += 1
                try #require(round < 200, "the moves do not end")
                try cache.write(CacheCluster.names("round-\(round)", 10))
                try placed.run(for: .milliseconds(50))
            } while placed.state.isMovingShards(source)
            try cache.expectFull(slack: 4)
        }
        #expect(placed.state.shardMap?.owners.allSatisfy { $0.group == target } == true)
        #expect(try cache.names(in: .first) == protected)
        try placed.checkReplicas()
    }

    @Test func `costs no key while the shards of a nearly full cache split, and holds afterwards`() throws {
        let (cache, names) = (try CacheCluster { $0.shardCount = 1 }, CacheCluster.names("early", 37))
        try cache.set(.allKeysLRU)
        try cache.write(names)
        for shard: UInt32 in [0, 1, 0, 2] {
            try cache.placed.splitNow(ShardID(shard))
            if shard == 1 { try cache.makeLeader(cache.placed.nodeWithoutLeaders(), of: source) }
            try cache.placed.run(for: .milliseconds(500))
        }
        #expect(try cache.names() == names)
        try cache.write(CacheCluster.names("late", 30))
        try cache.expectFull(slack: 4)
        try cache.placed.checkReplicas()
    }

    /// The moving shard has no key to evict, so its new group need not wait for an exchange of sizes.
    @Test func `is not exceeded by a shard that both its old and its new group have reported`() throws {
        let cache = try CacheCluster()
        let (placed, map) = (cache.placed, try #require(cache.placed.state.shardMap))
        let shards = ["{a}", "{b}"].map { map.shard(of: Slot(key: Array($0.utf8))) }
        try #require(shards[0] != shards[1])
        func move(_ shard: ShardID, to group: GroupID) throws {
            try placed.order { $0.place(.move(shard, to: group), isDryRun: false, completion: $1) }
            try placed.wait("the move settles") { !placed.state.isMovingShards(source) }
        }
        try cache.addGroup()
        try move(shards[0], to: target)
        try cache.set(.volatileLRU)
        try cache.write(CacheCluster.names("{a}volatile", 10), CacheCluster.longLife)
        try cache.write(CacheCluster.names("{b}lasting", 25))
        for group in [target, source, target] {
            try placed.run(for: .milliseconds(630))
            try move(shards[1], to: group)
        }
        try placed.run(for: .seconds(1))
        #expect(try cache.keys().count == 35)
    }

    @Test func `is available to one tag, although several groups share it`() throws {
        let cache = try CacheCluster { $0.placement.shardsPerGroup = 2 }
        try #require(cache.placed.state.dataGroups.count == 4)
        try cache.set(.allKeysLRU)
        let tagged = CacheCluster.names("{tag}", 120)
        try cache.write(Array(tagged[..<35]))
        try cache.placed.run(for: .seconds(1))
        #expect(try cache.keys().count == 35)
        try cache.write(Array(tagged[35...]))
        try cache.expectFull()
    }

    @Test func `is shared by several groups, which together do not evict too much`() throws {
        let cache = try CacheCluster { $0.placement.shardsPerGroup = 2 }
        try cache.write(CacheCluster.names("key", 200))
        try cache.set(.allKeysLRU)
        try cache.expectFull(slack: 8)
    }

    @Test(.thorough) func `can be set on a full disk, where eviction lets writes resume`() throws {
        // Use the smallest segment size that can be configured, because an entry of evictions does not fit in the
        // simulator's default segment.
        let cache = try CacheCluster(diskBytes: 6 << 20) { $0.logSegmentBytes = 1 << 20 }
        let (placed, random) = (cache.placed, SeededRandomness(seed: 1))
        try placed.write(keys: 20)
        func isRefused(_ name: String) throws -> Bool {
            var batch = RequestBatch()
            // Random values cannot be compressed.
            let value = (0..<1_500).map { _ in UInt8(random.below(256)) }
            CacheCluster.database.stored(name.utf8).withUnsafeBytes { key in
                value.withUnsafeBytes { batch.put(key, $0, tag: 0) }
            }
            do { try cache.send(batch) } catch let error as ServiceError where error.code == .diskFull { return true }
            return false
        }
        // Compactions can end a refusal, so the disk is full only if the refusals last.
        var (written, refusals) = (0, 0)
        while refusals < 10 {
            written += 1
            try #require(written < 5_000, "the disk does not fill up")
            refusals = try isRefused("key-\(written)") ? refusals + 1 : 0
            if refusals > 0 { try placed.run(for: .milliseconds(500)) }
        }
        try cache.set(.allKeysLRU)
        try placed.run(for: .seconds(3))
        #expect(try cache.keys().bytes <= CacheCluster.limit)
        let resumed = try (0..<30).first { second in
            try placed.run(for: .seconds(1))
            return try !isRefused("after-\(second)")
        }
        #expect(resumed != nil)
        try placed.verify(keys: 20)
    }
}

import KVBase
import KVRequests
import KVShard
import KVSimulation
import KVStorage
import Testing

struct PublishedShardTests {
    private let world = SimulatedWorld(seed: 1)
    private let bench: ApplyBench<Tablet>

    init() throws {
        let (world, disk) = (world, SimulatedFileSystem(seed: 1))
        let tablets = try (0..<2).map { number in
            var options = TabletOptions(
                fileSystem: disk,
                directory: "tablet\(number)",
                workers: world.makeWorkerPool("workers", in: SimulatedDomain("node")),
                clock: SimulatedClock(world),
                randomness: SeededRandomness(seed: 1),
                shared: SharedResources(blockCacheBytes: 64 << 10, tablesOpenMax: 4)
            )
            (options.memtableBytes, options.rewrittenPrefix) = (64 << 10, TabletRows.rewrittenPrefix)
            return try Tablet.create(options)
        }
        bench = ApplyBench(tablets)
    }

    private func publish(_ shard: UInt32 = 0, wallTime: UInt64 = 0) throws -> PublishedShard {
        let (machine, time) = (try #require(bench.applier[ShardID(shard)]), bench.applier.loggedTime)
        let published = PublishedShard(machine, loggedTime: time, wallTime: max(time, wallTime), heedsLocks: true)
        return try #require(published)
    }

    /// The reply to the batch's first request; nil if the read is left to the replica.
    private func read(_ batch: RequestBatch, from shard: PublishedShard) -> OwnedReply? {
        var replies: [OwnedReply] = []
        let isRead = batch.withRequest(batch.items[0]) { request in
            shard.read(request, batch.items[0]) { replies.append(OwnedReply(copying: $0)) }
        }
        #expect(replies.count == (isRead ? 1 : 0))
        return replies.first
    }

    private func value(of key: String, in shard: PublishedShard) -> String? {
        read(RequestBatch { $0.get(key) }, from: shard)?.value.map { String(decoding: $0, as: UTF8.self) }
    }

    @Test func `shards that are read between the two writes of an entry show none of it`() throws {
        func payload(_ value: String, shards: Range<UInt32>) -> [UInt8] {
            let batch = RequestBatch { $0.put("k", value) }
            var entry = EntryBuilder()
            for shard in shards { entry.append(batch.items[0], of: batch, shard: ShardID(shard), epoch: bench.epoch) }
            return entry.take()
        }
        try bench.apply(payload("old", shards: 0..<2), at: 1)
        let published = try [publish(0), publish(1)]
        // A shard skips an entry that it has applied, so these two calls write entry 2 shard by shard.
        try bench.apply(payload("new", shards: 0..<1), at: 2)
        #expect(try [publish(0), publish(1)].map { value(of: "k", in: $0) } == ["new", "old"])
        #expect(published.map { value(of: "k", in: $0) } == ["old", "old"])
        try bench.apply(payload("new", shards: 0..<2), at: 2)
        #expect(try [publish(0), publish(1)].map { value(of: "k", in: $0) } == ["new", "new"])
        #expect(published.map { value(of: "k", in: $0) } == ["old", "old"])
    }

    @Test func `a key that has expired only by the leader's clock is left to the replica`() throws {
        let get = RequestBatch { $0.get("k") }
        try bench.run { $0.put("k", "v", .none, .at(milliseconds: 5_000)) }
        let (early, due) = (try publish(wallTime: 4_000), try publish(wallTime: 6_000))
        bench.time = 6_000
        try bench.run { $0.put("other", "v") }
        #expect(read(get, from: early)?.outcome == .found)
        #expect(read(get, from: due) == nil)
        #expect(read(get, from: try publish())?.outcome == .absent)
    }

    @Test(arguments: [(CollectionCommand.hget, "h f"), (.hgetall, "h"), (.hvals, "h")])
    func `a packed collection is read as it was published`(command: CollectionCommand, line: String) throws {
        try bench.run { $0 = .command(.hset, "h f early") }
        let published = try publish()
        try bench.run { $0 = .command(.hset, "h f later") }
        let reply = try #require(read(.command(command, line), from: published))
        #expect(String(decoding: reply.value ?? [], as: UTF8.self).contains("early"))
    }

    @Test func `a collection in pages is left to the replica`() throws {
        try bench.run { $0 = .command(.hset, "h a 1 b 2 c 3 d 4 e 5 f 6") }
        #expect(read(.command(.hget, "h a"), from: try publish()) == nil)
        #expect(read(.command(.hgetall, "h"), from: try publish()) == nil)
    }
}

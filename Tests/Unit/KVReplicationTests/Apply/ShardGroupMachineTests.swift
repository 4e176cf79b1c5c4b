import KVBase
import KVReplication
import KVRequests
import KVShard
import KVSimulation
import KVStorage
import Testing

@Test func `a worker reads a view as it was when the group handed it over`() throws {
    let (world, domain) = (SimulatedWorld(seed: 42), SimulatedDomain("node"))
    let (shard, epoch) = (ShardID(0), Epoch(1))
    let workers = world.makeWorkerPool("workers", in: domain)
    let tablet = try Tablet.create(
        TabletOptions(
            fileSystem: SimulatedFileSystem(seed: 42),
            directory: "tablet",
            workers: workers,
            clock: SimulatedClock(world),
            randomness: SeededRandomness(seed: 42),
            shared: SharedResources(blockCacheBytes: 256)
        )
    )
    let keys = ["{k}a", "{k}b"].map { Array($0.utf8) }
    let applier = EntryApplier([ShardStateMachine(shard: shard, store: tablet, epoch: epoch)])
    func writeAndFlush(_ value: String, at index: LogIndex) throws {
        var (puts, builder) = (RequestBatch(), EntryBuilder())
        Array(value.utf8).withUnsafeBytes { value in
            for key in keys { key.withUnsafeBytes { puts.put($0, value, tag: 0) } }
        }
        for item in puts.items { builder.append(item, of: puts, shard: shard, epoch: epoch) }
        let entry = Entry(index: index, term: 3, kind: .commands, time: 1_000, checksum: 0, payload: builder.take())
        while case .blocked(let missing) = try applier.apply(entry, wantsReplies: false) {
            for part in missing { applier.deliver(try part.fetch(), for: shard) }
        }
        #expect(tablet.mark.appliedIndex == index)
        tablet.flush()
        _ = world.runUntilIdle()
    }

    try writeAndFlush("before", at: 1)
    let group = ShardGroupMachine(
        [HostedTablet(name: .init(shard: shard, epoch: epoch, number: 1), tablet: tablet)],
        readers: workers,
        home: world.makeScheduler("home", in: domain)
    )
    var batch = RequestBatch()
    for key in keys { key.withUnsafeBytes { batch.get($0, tag: 0) } }
    let isJoined = batch.joinAsTransaction(from: 0, flags: .allOrNothing, tag: 0)
    #expect(isJoined)
    try batch.bytes.withUnsafeBytes { bytes in
        let request = RoutedRequest(bytes: bytes, item: batch.items[0], shard: shard, epoch: epoch)
        let outcome = try group.read(request, now: 0) { _ in Issue.record("no block is in memory") }
        guard case .onWorker(let reader, let time) = outcome else {
            Issue.record("\(outcome)")
            return
        }
        try writeAndFlush("after", at: 2)
        var (replies, values): ([UInt8]?, [[UInt8]?]) = (nil, [])
        _ = try reader.read(try Request(bytes), loggedTime: time, wallTime: time, memoryOnly: false) {
            replies = OwnedReply(copying: $0).value
        }
        try replies?.withUnsafeBytes {
            try ReplyFormat.decode($0) { _, reply in values.append(OwnedReply(copying: reply).value) }
        }
        #expect(values == [Array("before".utf8), Array("before".utf8)])
    }
}

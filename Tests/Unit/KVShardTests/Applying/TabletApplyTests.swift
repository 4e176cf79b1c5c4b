import KVBase
import KVEnvironment
import KVRequests
import KVShard
import KVSimulation
import KVStorage
import KVTestSupport
import Testing

/// Real tablets on a simulated disk.
///
/// Tiny memtables and a tiny cache force all rows to disk.
private final class TabletNode {
    let disk: SimulatedFileSystem
    let shards: Int
    private let adjust: (inout TabletOptions) -> Void
    private let randomness: SeededRandomness
    private(set) var world: SimulatedWorld
    private var domain = SimulatedDomain("node")
    private(set) var tablets: [Tablet] = []

    init(seed: UInt64, shards: Int, adjust: @escaping (inout TabletOptions) -> Void = { _ in }) throws {
        self.adjust = adjust
        disk = SimulatedFileSystem(seed: seed)
        randomness = SeededRandomness(seed: seed)
        world = SimulatedWorld(seed: seed)
        self.shards = shards
        let options = optionsOfAll()
        for one in options { tablets.append(try Tablet.create(one)) }
    }

    private func optionsOfAll() -> [TabletOptions] {
        let shared = SharedResources(blockCacheBytes: 256, tablesOpenMax: 4)
        let workers = world.makeWorkerPool("workers", in: domain)
        return (0..<shards).map { shard in
            var options = TabletOptions(
                fileSystem: disk,
                directory: "tablet\(shard)",
                workers: workers,
                clock: SimulatedClock(world),
                randomness: randomness.split(),
                shared: shared
            )
            options.memtableBytes = 2 << 10
            options.sealedHardMax = 1000
            options.blockBytes = 256
            options.tableBytes = 2 << 10
            options.baseLevelBytes = 6 << 10
            options.levelMultiplier = 3
            adjust(&options)
            return options
        }
    }

    func run() { _ = world.runUntilIdle() }

    /// Crashes the node and reopens its tablets from the flushed data.
    func crash(_ survival: CrashSurvival) throws {
        domain.kill()
        disk.crash(survival)
        domain = SimulatedDomain("node")
        world = SimulatedWorld(seed: randomness.next())
        let options = optionsOfAll()
        tablets = []
        for one in options { tablets.append(try Tablet.open(one)) }
    }
}

private func expected(_ log: [Entry], shards: Int) throws -> ApplyBench<MemoryRowStore> {
    let bench = ApplyBench((0..<shards).map { _ in MemoryRowStore() })
    _ = try apply(log[...], to: bench)
    return bench
}

@Test(arguments: [21, 22] as [UInt64])
func `tablets that read every row from the disk agree with memory`(seed: UInt64) throws {
    let log = randomLog(seed: seed, entries: 400, shards: 3)
    let memory = ApplyBench((0..<3).map { _ in MemoryRowStore() })
    // With an even seed, workers build the batches of most entries.
    let node = try TabletNode(seed: seed, shards: 3) { if seed.isMultiple(of: 2) { $0.homeWorkBytesMax = 1 << 10 } }
    let bench = ApplyBench(node.tablets)
    for entry in log {
        let expected = try apply([entry], to: memory)
        #expect(try apply([entry], to: bench) == expected)
        if entry.index % 20 == 0 {
            for tablet in node.tablets { tablet.flush() }
            node.run()
        }
    }
    #expect(bench.blocks > 0)
    #expect(node.tablets.map(\.mark) == memory.applier.shards.map(\.mark))
    #expect(try digests(bench) == digests(memory))
    for request in [
        ScanRequest(limit: 100), ScanRequest(limit: 3), ScanRequest(limit: 100, isReversed: true),
        ScanRequest(end: Array("k5".utf8), limit: 2, isReversed: true),
        ScanRequest(start: Array("k2".utf8), limit: 10, keysOnly: true), ScanRequest(prefix: Array("k7".utf8)),
    ] {
        let time = bench.applier.loggedTime
        let page = try ShardScan.page(request, over: bench.applier.shards.map { $0.pin() }, time: time)
        #expect(page == (try ShardScan.page(request, over: memory.applier.shards.map { $0.pin() }, time: time)))
    }
}

@Test(arguments: [31, 32, 33] as [UInt64], CrashSurvival.allCases)
func `a replay over recovered tablets ends where a run without crash does`(
    seed: UInt64,
    survival: CrashSurvival
) throws {
    let log = randomLog(seed: seed, entries: 200, shards: 2)
    let straight = try expected(log, shards: 2)
    var numbers = Numbers(seed: seed)
    let node = try TabletNode(seed: seed, shards: 2) { if seed.isMultiple(of: 2) { $0.homeWorkBytesMax = 1 << 10 } }
    for _ in 0..<6 {
        let bench = ApplyBench(node.tablets)
        let start = node.tablets.map(\.mark.appliedIndex).min() ?? 0
        let end = min(Int(start) + 10 + numbers.below(80), log.count)
        for entry in log[Int(start)..<end] {
            _ = try apply([entry], to: bench)
            if numbers.below(15) == 0 { node.tablets[numbers.below(2)].flush() }
            if numbers.below(4) == 0 { node.run() }
        }
        try node.crash(survival)
    }
    let bench = ApplyBench(node.tablets)
    _ = try apply(log[...], to: bench)
    #expect(node.tablets.map(\.mark) == straight.applier.shards.map(\.mark))
    #expect(try digests(bench) == digests(straight))
}

@Test func `a pinned shard stays as it was while entries are applied`() throws {
    let node = try TabletNode(seed: 41, shards: 1)
    let bench = ApplyBench(node.tablets)
    try bench.run { $0.put("a", "1") }
    let shard = try #require(bench.applier[ShardID(0)])
    let pinned = shard.pin()
    let before = try ShardScan.digest(of: pinned, group: GroupID(1))
    try bench.run {
        $0.put("b", "2")
        $0.delete("a")
    }
    node.tablets[0].flush()
    node.run()
    #expect(try ShardScan.digest(of: pinned, group: GroupID(1)) == before)
    #expect(before.appliedIndex == 1)
    let after = try ShardScan.digest(of: shard.pin(), group: GroupID(1))
    #expect(after.appliedIndex == 2)
    #expect(after.hash != before.hash)
}

/// An entry with the same requests for each of the bench's first `shardCount` shards.
private func entry(
    for bench: ApplyBench<Tablet>,
    shardCount: UInt32,
    _ fill: (inout RequestBatch) -> Void
) -> Entry {
    var (batch, builder) = (RequestBatch(), EntryBuilder())
    fill(&batch)
    for shard in 0..<shardCount {
        for item in batch.items { builder.append(item, of: batch, shard: ShardID(shard), epoch: bench.epoch) }
    }
    let index = (bench.applier.shards.map(\.mark.appliedIndex).max() ?? 0) + 1
    return Entry(index: index, term: 3, kind: .commands, time: bench.time, checksum: 0, payload: builder.take())
}

/// Applies an entry that must block, runs the worker's part, and returns the shards that needed the worker.
private func runWorker(for entry: Entry, _ bench: ApplyBench<Tablet>) throws -> [UInt32] {
    guard case .blocked(let work) = try bench.applier.apply(entry, wantsReplies: true) else { return [] }
    for part in work { bench.applier.deliver(try part.fetch(), for: part.shard) }
    return work.filter(\.mayTakeLong).map(\.shard.rawValue)
}

@Test func `a large entry appears in all shards together, also if one shard must wait for a flush`() throws {
    let node = try TabletNode(seed: 42, shards: 3) { ($0.homeWorkBytesMax, $0.sealedHardMax) = (8 << 10, 1) }
    let (bench, changes) = (ApplyBench(node.tablets), SizeChangeLog())
    for key in ["a", "b"] {
        try bench.apply(bench.payload(shard: 2) { $0.put(key, "old") })
        node.tablets[2].flush()
    }
    (changes.databases, bench.applier.sizeChanges) = (.all, changes)
    let large = entry(for: bench, shardCount: 3) { for number in 0..<10 { $0.put("k\(number)", "new") } }
    #expect(try runWorker(for: large, bench) == [1, 2])
    let progress = try bench.applier.apply(large, wantsReplies: true)
    #expect({ if case .stalled = progress { true } else { false } }())
    #expect(node.tablets.map(\.mark.appliedIndex) == [0, 0, 2])
    node.run()
    #expect(try bench.apply(large.payload, at: large.index, roundsMax: 1).count == 30)
    #expect(node.tablets.map(\.mark.appliedIndex) == [3, 3, 3])
    #expect(changes.pending.count == 30)
    #expect(bench.applier.takeLargeResults()?.count == 2)
}

@Test func `workers prepare the remaining shards once an entry has rewritten 12 MiB`() throws {
    let node = try TabletNode(seed: 43, shards: 3) { ($0.memtableBytes, $0.homeWorkBytesMax) = (64 << 20, .max) }
    let bench = ApplyBench(node.tablets)
    let first = entry(for: bench, shardCount: 3) { $0.put("log", String(repeating: "x", count: 600_000)) }
    try bench.apply(first.payload)
    // Each shard rewrites a little over 7 MB.
    let appends = entry(for: bench, shardCount: 3) { for _ in 0..<11 { $0.append("log", "y") } }
    #expect(try runWorker(for: appends, bench) == [2])
    let lengths = try bench.apply(appends.payload, roundsMax: 1).map(\.reply.integer)
    #expect(lengths == (0..<33).map { 600_001 + $0 % 11 })
    #expect(Set(node.tablets.map(\.mark.chainedHash)).count == 1)
}

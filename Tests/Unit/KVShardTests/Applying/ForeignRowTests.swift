import KVBase
import KVCollections
import KVRequests
import KVSimulation
import KVStorage
import Testing

@testable import KVShard

/// The lower half of a split at slot 8,192, before any cleaning; the tag `b` has slot 3,300, and `a` has 15,495.
struct ForeignRowTests {
    private let bench: EvictionBench
    private let shard = ShardID(0)
    private let epoch = Epoch(2)

    init() throws {
        bench = try EvictionBench()
        try bench.put(["{a}s", "{b}s"], .at(milliseconds: 5_000))
        try bench.applying.run { batch in
            for key in ["{a}h", "{b}h", "{a}orphan", "{b}orphan"] {
                batch.collection(.hset, [Array(key.utf8), [1], Array(repeating: 7, count: 5_000)], tag: 0)
            }
        }
        try bench.put(["{a}orphan", "{b}orphan"])
    }

    private var pinned: PinnedShard<Tablet> { bench.applying.applier.shards[0].pin() }

    private func split() throws {
        var entry = EntryBuilder()
        let split = try #require(ShardSplit(shard, 0..<Slot.count, at: 8_192, upper: ShardID(1)))
        entry.append(.split(split, isRepeat: false), shard: shard, epoch: epoch)
        try bench.applying.apply(entry.take())
    }

    private func orphans() throws -> [Collector.Orphan] {
        var collector = Collector()
        return try collector.step(pinned)
    }

    @Test func `each kind of row has its slot`() {
        let keys: [[UInt8]] = [
            [1] + "a".utf8, [1], PageKey(slot: Slot(rawValue: 700), id: 1, part: .head).rowKey,
            PageKey(slot: Slot(rawValue: 9), id: 1, part: .node).rowKey, RoundRows.closedRound,
            RoundRows.decision(for: ShardID(7)), RoundRows.lock, TabletRows.internalKey("token"), [4, 0, 1], [],
        ]
        let slots = keys.map { $0.withUnsafeBytes { TabletRows.slots.slot(of: $0) } }
        #expect(slots == [15_495, 0, 700, 9, 0, 0, nil, nil, nil, nil])
    }

    @Test func `walks see the keys of their snapshot's slots`() throws {
        let before = pinned
        try split()
        #expect(try bench.keys() == ["{b}s", "{b}h", "{b}orphan"] && bench.tablet.mark.initialSlotCount == 16_384)
        #expect(try [before, pinned].map { try ShardScan.digest(of: $0, group: GroupID(1)).keys } == [6, 3])
        #expect(try orphans().map(\.head.slot.rawValue) == [3_300])
        let piece = try SpaceWalk.step(SpaceQuery(), from: SpaceCursor(), in: pinned)
        #expect(piece.tally.total.keyCount == 3 && piece.slots == 0..<8_192)
    }

    @Test func `a split refuses the pending sweeps, and a new search finds only the half's own keys`() throws {
        var sweep = ExpirySweep()
        func search() throws -> [UInt8] {
            sweep.tick(term: 3, time: 9_000)
            let begun = sweep.beginStep(over: bench.applying.applier.shards.map(\.seed))
            var step = try #require(begun)
            step.run()
            sweep.endStep(step, number: sweep.stepNumber)
            return step.removals.batches.flatMap(\.entry.payload)
        }
        bench.applying.time = 9_000
        let pending = try search()
        try split()
        #expect(try bench.applying.apply(pending).map(\.code) == [.moving, .moving])
        #expect(try bench.applying.apply(search()).map(\.code) == [nil])
        #expect(try bench.keys() == ["{b}h", "{b}orphan"])
    }

    @Test(arguments: [[], [.sweepsForeignRow]] as [PlantedBugs])
    func `logged removals of foreign rows have no effect`(bugs: PlantedBugs) throws {
        var entry = EntryBuilder()
        entry.append(try #require(try orphans().last), shard: shard, epoch: epoch)
        entry.appendSweep(Array("{a}s".utf8), version: 1, shard: shard, epoch: epoch)
        entry.appendEviction(Array("{a}h".utf8), version: 0, needsExpiry: false, shard: shard, epoch: epoch)
        try split()
        (bench.applying.time, bench.applying.applier.shards[0].plantedBugs) = (9_000, bugs)
        let before = bench.tablet.lastSequence
        try bench.applying.apply(entry.take())
        #expect((bench.tablet.lastSequence == before) == bugs.isEmpty)
    }

    @Test(arguments: [[], [.sweepsForeignRow]] as [PlantedBugs])
    func `replicas agree whether they clean before or after the sweep of a foreign row`(bugs: PlantedBugs) throws {
        let marks = try [true, false].map { try Self().markAfterForeignSweep(cleansFirst: $0, bugs) }
        #expect((marks[0].chainedHash == marks[1].chainedHash) == bugs.isEmpty)
        #expect((marks[0].revision == marks[1].revision) == bugs.isEmpty)
    }

    private func markAfterForeignSweep(cleansFirst: Bool, _ bugs: PlantedBugs) throws -> TabletMark {
        func clean() {
            bench.tablet.flush()
            _ = bench.world.runUntilIdle()
            #expect(bench.tablet.foreignBytes == 0)
        }
        try split()
        if cleansFirst { clean() }
        var entry = EntryBuilder()
        entry.appendSweep(Array("{a}s".utf8), version: 1, shard: shard, epoch: epoch)
        (bench.applying.time, bench.applying.applier.shards[0].plantedBugs) = (9_000, bugs)
        try bench.applying.apply(entry.take())
        clean()
        return bench.tablet.mark
    }

    @Test func `a census that a split interrupts starts the shard again`() throws {
        let begun = try TypeCensus().afterStep(over: [pinned], budget: TypeCensus.Budget(rows: 2))
        try split()
        #expect(try begun.afterStep(over: [pinned]).counts?.keys == [.string: 2, .hash: 1])
    }

    @Test func `eviction measures a half anew`() throws {
        bench.rules[.general] = EvictionRule(.allKeysLRU, bytesMax: 1 << 30)
        try bench.settle()
        let whole = try #require(bench.sizes[.general]).bytes
        try split()
        try bench.settle()
        #expect(try bench.sizes[.general]?.bytes == bench.storedBytes() && bench.storedBytes() < whole * 2 / 3)
    }
}

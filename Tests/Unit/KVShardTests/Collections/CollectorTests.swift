import KVBase
import KVCollections
import KVRequests
import KVSimulation
import Testing

@testable import KVShard

/// A shard with 300 spread hashes, whose collector is told about the changed keys.
struct CollectorTests {
    private let store = MemoryRowStore()
    private let bench: ApplyBench<MemoryRowStore>
    private var collector = Collector()

    init() throws {
        bench = ApplyBench([store])
        try addHashes(0..<300)
        try #require(try step().isEmpty && isClean)
    }

    private var shard: ShardStateMachine<MemoryRowStore> { bench.applier.shards[0] }
    private var isClean: Bool { collector.isClean(at: shard.mark) }

    private func addHashes(_ numbers: some Collection<Int>) throws {
        try bench.run { batch in
            for number in numbers {
                batch.collection(.hset, [Array("h\(number)".utf8), [1], Array(repeating: 7, count: 5_000)], tag: 0)
            }
        }
    }

    private func put(_ keys: [String]) throws {
        try bench.run { batch in
            for key in keys { Array(key.utf8).withUnsafeBytes { batch.put($0, $0, tag: 0) } }
        }
    }

    private mutating func step() throws -> [Collector.Orphan] {
        collector.note(shard.takeChangedKeys(), through: shard.mark)
        return try collector.step(shard.pin())
    }

    private func remove(_ orphans: [Collector.Orphan]) throws {
        var entry = EntryBuilder()
        for orphan in orphans { entry.append(orphan, shard: shard.shard, epoch: shard.mark.epoch) }
        if !orphans.isEmpty { try bench.apply(entry.take()) }
    }

    @Test mutating func `only the keys that were written are looked up`() throws {
        try put(["h7", "h200"] + (0..<20).map { "other\($0)" })
        store.change { $0.reads = 0 }
        let (orphans, reads) = (try step(), store.state.withLock { $0.reads })
        #expect(orphans.count == 2 && reads == 2)
    }

    @Test mutating func `an orphan is found again until it is removed`() throws {
        try put(["h7"])
        let (first, second) = (try step(), try step())
        #expect(first.count == 1 && second.count == 1 && !isClean)
        try remove(second)
        let third = try step()
        #expect(third.isEmpty && isClean)
    }

    @Test(arguments: [(10, 10_000), (2, 4_000)])
    mutating func `a change is not lost in a record that overflows`(keyBytes: Int, count: Int) throws {
        for part in 0..<2 { try put((0..<count / 2).map { "\(part)\($0)" + String(repeating: "x", count: keyBytes) }) }
        try put([String(repeating: "x", count: 60_000), "h7"])
        let orphans = try step()
        #expect(orphans.count == 1)
    }

    @Test(arguments: 1...5 as ClosedRange<UInt64>)
    mutating func `it finds what a check of every head finds`(seed: UInt64) throws {
        let random = SeededRandomness(seed: seed)
        func pick() -> Int { Int(random.next() % 400) }
        for _ in 0..<20 {
            for _ in 0..<random.next() % 5 {
                let (key, other) = (Array("h\(pick())".utf8), pick())
                try put(["h\(pick())"])
                try bench.run { batch in key.withUnsafeBytes { batch.delete($0, tag: 0) } }
                try addHashes([other])
            }
            var thorough = Collector()
            let (found, expected) = (try step(), try thorough.step(shard.pin()))
            #expect(found.map(\.head) == expected.map(\.head))
            if random.next() % 3 > 0 { try remove(found) }
        }
    }
}

import KVSimulation
import KVTabletHarness
import Testing

@testable import KVStorage

/// Reads that miss the block cache on a thread that must not block.
struct InlineReadTests {
    private static let key: [UInt8] = [1]

    /// A tablet whose only key is in an open table, but not in the block cache.
    private func makeHarness(_ shared: SharedResources, valueBytes: Int = 40) throws -> TabletHarness {
        let harness = try TabletHarness(seed: 1) { ($0.shared, $0.values) = (shared, nil) }
        try harness.write { batch, _ in batch.put(Self.key, Array(repeating: 7, count: valueBytes)) }
        harness.tablet.flush()
        harness.run()
        #expect(try harness.tablet.get(Self.key)?.count == valueBytes)
        harness.disk.faults.cachedReadProbability = 1
        return harness
    }

    private func isFound(in harness: TabletHarness) throws -> Bool {
        try Self.key.withUnsafeBytes { key in
            try harness.tablet.get(key, memoryOnly: true) { if case .found = $0 { true } else { false } }
        }
    }

    @Test func `blocks come from the system's cache until the allowance is used up`() throws {
        let shared = SharedResources(blockCacheBytes: 0)
        let harness = try makeHarness(shared)
        shared.blockCache.allowInlineReads(2)
        let found = try (0..<3).map { _ in try isFound(in: harness) }
        #expect(found == [true, true, false])
        #expect(shared.blockCache.inlineReads == 2)
    }

    @Test func `a block that is on the disk, or large, is left to a worker`() throws {
        let shared = SharedResources(blockCacheBytes: 0)
        shared.blockCache.allowInlineReads(100)
        let cold = try makeHarness(shared)
        cold.disk.faults.cachedReadProbability = 0
        #expect(try !isFound(in: cold))
        #expect(try !isFound(in: makeHarness(shared, valueBytes: 100_000)))
    }

    @Test func `a damaged block is left to a worker, which reports it`() throws {
        let shared = SharedResources(blockCacheBytes: 0)
        let harness = try makeHarness(shared)
        shared.blockCache.allowInlineReads(100)
        let table = try #require(harness.disk.allFiles().first { $0.hasSuffix(".sst") })
        harness.disk.flipBit(8 * (SSTableFormat.headerSize + SSTableFormat.blockHeaderSize), of: table)
        #expect(try !isFound(in: harness))
        #expect(throws: StorageError.self) { try harness.tablet.get(Self.key) }
    }

    private func offer(_ number: UInt64, to cache: BlockCache) {
        let block = Block.make(count: 1_000 - Block.overhead) { _ in }
        cache.offer(BlockKey(uid: 1, offset: number), block, wasUseful: true)
    }

    @Test func `a full cache admits a block only at its second offer`() {
        let cache = BlockCache(bytesMax: 10_000, shardCount: 1)
        for number in 0..<100 as Range<UInt64> { offer(number, to: cache) }
        let kept = (0..<100 as Range<UInt64>).filter { cache.find(BlockKey(uid: 1, offset: $0)) != nil }
        #expect(kept == Array(0..<10))
        offer(99, to: cache)
        #expect(cache.find(BlockKey(uid: 1, offset: 99)) != nil && cache.bytes == 10_000)
    }

    @Test func `a cache shrinks and grows again`() {
        let cache = BlockCache(bytesMax: 10_000, shardCount: 1)
        for number in 0..<10 as Range<UInt64> { offer(number, to: cache) }
        #expect(cache.resize(to: 3_500) == 7_000 && cache.bytes == 3_000)
        #expect(cache.resize(to: 20_000) == 0)
        for number in 10..<40 as Range<UInt64> { offer(number, to: cache) }
        #expect(cache.bytes == 20_000 && cache.bytesMax == 20_000)
    }
}

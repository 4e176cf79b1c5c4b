import KVTabletHarness
import Testing

@testable import KVStorage

/// Writers stop when the shared memory budget is used up.
///
/// Some tablet must then have data to flush, or they would wait forever.
struct MemoryBudgetTests {
    private func tablets(count: UInt64, sharing shared: SharedResources) throws -> [TabletHarness] {
        try (1...count).map { seed in
            try TabletHarness(seed: seed) {
                $0.shared = shared
                $0.memtableBytes = 4 << 20
            }
        }
    }

    private func put(_ number: Int, into harness: TabletHarness) throws {
        try harness.write { batch, _ in
            batch.put(Array("key:\(number * 7919 % 10_007)".utf8), [UInt8](repeating: 1, count: 2_000))
        }
        harness.run()
    }

    @Test func `evenly filled tablets with indexes flush before the budget is used up`() throws {
        let shared = SharedResources(blockCacheBytes: 0, memtableBytesMax: 4 << 20)
        let tablets = try tablets(count: 4, sharing: shared)
        var hadIndexes = false
        for number in 0..<3_000 {
            try put(number, into: tablets[number % 4])
            hadIndexes = hadIndexes || tablets.allSatisfy { $0.tablet.active.index.byteCount > 0 }
            try #require(shared.pressure < 0.9)
        }
        #expect(hadIndexes)
    }

    @Test func `tablets still flush while a reader keeps half of the budget`() throws {
        let shared = SharedResources(blockCacheBytes: 0, memtableBytesMax: 400_000)
        let tablets = try tablets(count: 4, sharing: shared)
        for number in 0..<100 { try put(number, into: tablets[0]) }
        let reader = try tablets[0].tablet.makeIterator()
        tablets[0].tablet.flush()
        tablets[0].run()
        try #require(shared.memtableBytes > 200_000)
        for number in 0..<400 {
            try put(number, into: tablets[number % 4])
            // Seal the largest memtable, as a node does periodically.
            let largest = try #require(tablets.max { $0.tablet.activeMemtableBytes < $1.tablet.activeMemtableBytes })
            largest.tablet.sealIfFull()
            largest.run()
            try #require(shared.pressure < 1)
        }
        withExtendedLifetime(reader) {}
    }
}

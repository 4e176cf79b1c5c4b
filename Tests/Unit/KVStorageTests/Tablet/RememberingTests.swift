import KVTabletHarness
import Testing

@testable import KVStorage

/// Tests `remember` and `recall`, which let a tablet's writer cache values in the block cache.
struct RememberingTests {
    private let shared = SharedResources(blockCacheBytes: 64 << 10, tablesOpenMax: 8)

    private func makeTablet(_ seed: UInt64) throws -> Tablet {
        try TabletHarness(seed: seed) { $0.shared = shared }.tablet
    }

    @Test func `a value's charge does not depend on the allocator`() {
        var roomy: [UInt8] = []
        roomy.reserveCapacity(100)
        roomy += [1, 2, 3]
        #expect(CachedValue.remembered(roomy).charge == CachedValue.remembered([1, 2, 3]).charge)
    }

    @Test func `each tablet recalls its own last value`() throws {
        let (first, second, key) = (try makeTablet(1), try makeTablet(2), RememberedKey(family: 7, number: 1))
        first.remember([1], as: key)
        first.remember([2, 2], as: key)
        #expect(first.recall(key) == [2, 2] && second.recall(key) == nil)
        #expect(first.recall(RememberedKey(family: 8, number: 1)) == nil)
        first.remember(nil, as: key)
        #expect(first.recall(key) == nil && shared.blockCache.bytes == 0)
    }

    @Test func `the values stay within the cache's bytes, and one that is too large removes its predecessor`() throws {
        let tablet = try makeTablet(3)
        for number in 0..<1_000 as Range<UInt64> {
            tablet.remember(Array(repeating: 1, count: 500), as: RememberedKey(family: 1, number: number))
        }
        #expect((32 << 10...64 << 10).contains(shared.blockCache.bytes))
        let last = RememberedKey(family: 1, number: 999)
        #expect(tablet.recall(last)?.count == 500)
        tablet.remember(Array(repeating: 1, count: 100_000), as: last)
        #expect(tablet.recall(last) == nil)
    }
}

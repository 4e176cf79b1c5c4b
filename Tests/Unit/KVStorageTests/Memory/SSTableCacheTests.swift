import KVSimulation
import Synchronization
import Testing

@testable import KVStorage

struct SSTableCacheTests {
    private func open(_ count: Int, in cache: SSTableCache, bytes: Int = 10) -> [ReaderSlot] {
        let slots = (0..<count).map { _ in ReaderSlot() }
        for slot in slots { cache.opened(slot, bytes: bytes) }
        return slots
    }

    @Test(arguments: [(20_000, Int.max), (Int.max, 200_000)])
    func `the lower of the two limits holds`(openMax: Int, bytesMax: Int) {
        let cache = SSTableCache(openMax: openMax, bytesMax: bytesMax)
        _ = open(50_000, in: cache)
        #expect(cache.openCount == 20_000 && cache.bytes == 200_000 && cache.openingCount == 50_000)
    }

    @Test func `a removed table gives its room back, whether it was still open or not`() {
        let cache = SSTableCache(openMax: 100, bytesMax: .max)
        var slots = open(300, in: cache)
        let random = SeededRandomness(seed: 1)
        while !slots.isEmpty { cache.remove(slots.remove(at: Int(random.next() % UInt64(slots.count)))) }
        #expect(cache.openCount == 0 && cache.bytes == 0)
    }

    @Test func `the cache grows beyond its reserve only while descriptors are to spare`() {
        let hasSpare = Atomic(false)
        let cache = SSTableCache(openMax: 4_000, bytesMax: .max) { hasSpare.load(ordering: .relaxed) }
        var counts: [Int] = []
        for isSpare in [false, true, false] {
            hasSpare.store(isSpare, ordering: .relaxed)
            _ = open(1_000, in: cache)
            counts.append(cache.openCount)
        }
        #expect(counts == [512, 1_512, 1_512])
    }
}

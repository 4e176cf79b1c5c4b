import KVBase
import KVRequests
import KVSimulation
import Testing

@testable import KVShard

@Suite struct `choosing keys to evict` {
    private let bench: EvictionBench

    init() throws { bench = try EvictionBench() }

    /// Names that do not sort by their number, so that merely evicting in key order cannot pass the tests of a policy.
    private func keys(_ numbers: Range<Int>) -> [String] { numbers.map { "\($0 * 7_919 % 1_000)-\($0)" } }

    /// Writes 1,000 keys in ten steps; later keys expire sooner.
    private func fill(_ policy: EvictionPolicy) throws {
        bench.rules[.general] = EvictionRule(policy, bytesMax: 0)
        bench.step()
        for step in 0..<10 {
            try bench.put(keys(100 * step..<100 * step + 100), .after(milliseconds: UInt64(900_000 - 1_000 * step)))
            bench.step()
        }
    }

    private func shrink(toShare share: Double) throws -> UInt64 {
        let limit = UInt64(share * Double(try bench.storedBytes()))
        bench.rules[.general]?.bytesMax = limit
        #expect(try bench.settle())
        return limit
    }

    private func read(_ keys: [String]) throws {
        bench.step()
        for key in keys { _ = try bench.applying.get(key) }
    }

    @Test(arguments: EvictionPolicy.allCases.filter(\.evicts))
    func `every policy evicts down to the limit, and no further`(policy: EvictionPolicy) throws {
        try fill(policy)
        let limit = try shrink(toShare: 0.5)
        #expect((limit - 130...limit).contains(try bench.storedBytes()))
    }

    @Test func `LRU keeps the keys that were read or written last`() throws {
        try fill(.allKeysLRU)
        try read(keys(0..<100))
        _ = try shrink(toShare: 0.5)
        #expect(try bench.keys().isSuperset(of: keys(0..<100) + keys(800..<1_000)))
    }

    @Test func `LRM ignores reads`() throws {
        try fill(.allKeysLRM)
        try read(keys(0..<300))
        _ = try shrink(toShare: 0.3)
        #expect(try bench.keys().isSuperset(of: keys(900..<1_000)))
    }

    @Test func `LFU keeps the keys that were read often, even if others were read later`() throws {
        try fill(.allKeysLFU)
        for _ in 0..<150 { try read(keys(0..<100)) }
        try read(keys(100..<1_000))
        _ = try shrink(toShare: 0.3)
        #expect(try bench.keys().isSuperset(of: keys(0..<100)))
    }

    @Test func `volatile-ttl keeps the keys that expire last`() throws {
        try fill(.volatileTTL)
        _ = try shrink(toShare: 0.5)
        #expect(try bench.keys().isSuperset(of: keys(0..<300)))
    }

    @Test func `a volatile policy stops when only keys without an expiry are left`() throws {
        try fill(.volatileLRU)
        try bench.put(keys(0..<500))
        _ = try shrink(toShare: 0.1)
        #expect(try bench.keys() == Set(keys(0..<500)))
        #expect(bench.sizes[.general]?.isFull(under: try #require(bench.rules[.general])) == true)
    }

    @Test func `a key that alone exceeds the limit goes first, even if it is written all the time`() throws {
        try fill(.allKeysLRU)
        _ = try shrink(toShare: 1.1)
        try bench.put(["huge"], bytes: 200_000)
        let chosen = bench.step()
        try bench.put(["huge"], bytes: 200_001)
        try bench.apply(chosen)
        #expect(try bench.keys() == Set(keys(0..<1_000)))
    }

    @Test(arguments: [0, 3, 15])
    func `a rule touches no other database`(number: Int) throws {
        let cache = try #require(Database(number))
        for database in Database.selectable + [.system] { try bench.put(keys(0..<20), in: database) }
        bench.rules[EvictionScope(cache)] = EvictionRule(.allKeysRandom, bytesMax: 1)
        try bench.settle()
        for database in Database.selectable + [.system] {
            #expect(try bench.keys(in: database).count == (database == cache ? 0 : 20))
        }
    }

    @Test func `the general rule spares protected databases and the cluster's own keys`() throws {
        let protected = try #require(Database(2))
        for database in Database.selectable + [.system] { try bench.put(keys(0..<20), in: database) }
        bench.rules[.general] = EvictionRule(.allKeysLRU, bytesMax: 1)
        bench.rules[EvictionScope(protected)] = EvictionRule(.noEviction, bytesMax: 0)
        try bench.settle()
        #expect(
            try (Database.selectable + [.system]).filter { try !bench.keys(in: $0).isEmpty } == [protected, .system]
        )
    }

    @Test func `a key that was written after it was chosen stays`() throws {
        try bench.put(["a", "b"], .after(milliseconds: 9_000))
        bench.rules[.general] = EvictionRule(.volatileLRU, bytesMax: 1)
        let chosen = bench.step()
        try bench.applying.run { $0.expire("a", .none) }
        bench.applying.applier.demand = .changes
        try bench.apply(chosen)
        #expect(try bench.keys() == ["a"] && bench.applying.applier.evictedCount == 1)
        var events: [String] = []
        bench.applying.applier.takeEvents().visit { events.append("\($0.name) \(String(decoding: $1, as: UTF8.self))") }
        #expect(events == ["evicted b"])
    }

    @Test func `groups share a quarter of the excess by their sizes`() {
        let (own, rule) = (ScopeSize(bytes: 300, evictableBytes: 300), EvictionRule(.allKeysLRU, bytesMax: 600))
        var quota = EvictionQuota(own: own, total: ScopeSize(bytes: 1_200, evictableBytes: 1_200), rule)
        #expect(quota.allowing(quota.excessBytes(own: own, rule)) == 38)
        quota.spend(70)
        #expect(quota.allowing(300) == 0)
        let alone = EvictionQuota(own: own, total: ScopeSize(bytes: 800, evictableBytes: 300), rule)
        #expect(alone.allowing(alone.excessBytes(own: own, rule)) == 200)
    }
}

import KVBase
import KVService
import Testing

@testable import KVRedisCommands

@Suite struct InheritedLimitTests {
    private var status = EvictionStatus()

    private func limit(_ pairs: KeyValuePairs<String, String>, nodeBytesMax: UInt64 = 0) throws -> InheritedLimit? {
        var settings = EvictionSettings()
        for (name, value) in pairs { _ = try settings.take(name, value) }
        return settings.inheritedLimit(status, nodeBytesMax: nodeBytesMax)
    }

    private func fits(_ limit: InheritedLimit, _ bytes: UInt64, stored: UInt64 = 250, keys: UInt64 = 9) -> Bool {
        limit.verdict(measuredBytes: bytes, keyCount: keys, isComplete: true, storedBytes: stored) == .fits
    }

    private func next(_ limit: InheritedLimit, after bytes: UInt64) -> InheritedLimit? {
        let verdict = limit.verdict(measuredBytes: bytes, keyCount: 9, isComplete: true, storedBytes: 250)
        return if case .dependsOn(let next) = verdict { next } else { nil }
    }

    @Test func `a full cache gets its policy back if the leaders know its exact size`() throws {
        let inherited = try #require(try limit(["maxmemory-policy": "allkeys-lru"], nodeBytesMax: 1_000_000))
        #expect(fits(inherited, 1_000_000) && !fits(inherited, 1_000_001))
        #expect(!fits(inherited, 1_000_000, keys: 50_000))
    }

    @Test mutating func `a cache that the leaders have not measured yet counts as neither full nor empty`() throws {
        status.rules[.general] = EvictionRule(.allKeysLRU, bytesMax: 1_000)
        status.rules[EvictionScope(Database.selectable[3])] = EvictionRule(.noEviction, bytesMax: 0)
        for estimate: UInt64? in [nil, 0] {
            status.bytes[.general] = estimate
            let inherited = try #require(try limit(["maxmemory-policy-db3": "default"]))
            let others = try #require(next(inherited, after: 300))
            #expect(fits(others, 600) && !fits(others, 800))
        }
    }

    @Test func `a policy takes over a node's limit only if no key below that limit is evicted`() throws {
        let inherited = try #require(try limit(["maxmemory-policy": "volatile-lru"], nodeBytesMax: 1_000))
        #expect(fits(inherited, 900) && !fits(inherited, 2_000))
        #expect(fits(inherited, 1_200, stored: 1_200) && !fits(inherited, 5_000, stored: 1_200))
        #expect(inherited.verdict(measuredBytes: 900, keyCount: 9, isComplete: false, storedBytes: 250) == .undecided)
    }

    @Test func `a limit that the command names needs no check, and neither does the lack of a limit`() throws {
        #expect(try limit(["maxmemory-policy": "allkeys-lru", "maxmemory": "5"], nodeBytesMax: 5) == nil)
        #expect(try limit(["maxmemory-policy": "allkeys-lru"]) == nil)
    }

    @Test mutating func `a database joins the general rule only if its keys fit next to the others`() throws {
        let database = Database.selectable[3]
        status.rules[.general] = EvictionRule(.allKeysLRU, bytesMax: 1_000)
        status.rules[EvictionScope(database)] = EvictionRule(.noEviction, bytesMax: 0)
        status.bytes[.general] = 600
        let inherited = try #require(try limit(["maxmemory-policy-db3": "default"]))
        #expect(inherited.databases == DatabaseSet(database) && fits(inherited, 0) && !fits(inherited, 500))
        let others = try #require(next(inherited, after: 300))
        #expect(!others.databases.contains(database) && fits(others, 600) && !fits(others, 800))
        #expect(try limit(["maxmemory-policy": "allkeys-lfu"]) == nil)
    }
}

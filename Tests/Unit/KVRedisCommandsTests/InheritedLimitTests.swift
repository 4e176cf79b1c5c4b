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

    private func fits(_ limit: InheritedLimit, _ bytes: UInt64, stored: UInt64 = 250) -> Bool {
        limit.verdict(measuredBytes: bytes, isComplete: true, storedBytes: stored) == .fits
    }

    @Test func `a policy takes over a node's limit only if no key below that limit is evicted`() throws {
        let inherited = try #require(try limit(["maxmemory-policy": "volatile-lru"], nodeBytesMax: 1_000))
        #expect(fits(inherited, 900) && !fits(inherited, 2_000))
        #expect(fits(inherited, 1_200, stored: 1_200) && !fits(inherited, 5_000, stored: 1_200))
        #expect(inherited.verdict(measuredBytes: 900, isComplete: false, storedBytes: 250) == .undecided)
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
        #expect(inherited.databases == DatabaseSet(database) && fits(inherited, 300) && !fits(inherited, 500))
        #expect(try limit(["maxmemory-policy": "allkeys-lfu"]) == nil)
    }
}

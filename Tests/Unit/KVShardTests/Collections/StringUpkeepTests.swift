import KVBase
import KVRequests
import Testing

@testable import KVShard

/// Pages have 16 bytes here, so a string of over 2 KiB is stored in pages.
@Suite struct `the upkeep of long strings` {
    private static let owner: UInt64 = 7
    private static let uploadKey = Array("k".utf8).withUnsafeBytes {
        UploadedValue.key(owner: owner, number: 0, in: Slot(key: $0))
    }

    private let store = MemoryRowStore()
    private let bench: ApplyBench<MemoryRowStore>

    init() { bench = ApplyBench([store]) }

    private var pageRowCount: Int { store.rows.keys.count { $0[0] > TabletRows.userPrefix } }

    private func write<Store>(_ bench: ApplyBench<Store>, _ fill: (inout RequestBatch) -> Void) throws {
        let rules = StringRules(pageSize: try #require(StringPageSize(shift: 4)))
        let answers = try bench.run { batch in
            batch.strings = StringPolicy(rules)
            batch.strings?.uploadOwner = Self.owner
            fill(&batch)
        }
        #expect(answers.allSatisfy { $0.code == nil })
    }

    private func put(_ key: String, pages: Int) throws {
        try write(bench) { $0.put(key, String(repeating: "x", count: 16 * pages)) }
    }

    private func upload<Store>(bytes: Int, to bench: ApplyBench<Store>) throws {
        let part = [UInt8](repeating: 1, count: bytes)
        try write(bench) { $0.collection(.upload, [Self.uploadKey, Array("0".utf8), part], tag: 0) }
    }

    @discardableResult
    private func collect(with collector: inout Collector) throws -> [Collector.Orphan] {
        var entry = EntryBuilder()
        let orphans = try collector.step(bench.pinned())
        for orphan in orphans { entry.append(orphan, shard: ShardID(0), epoch: bench.epoch) }
        if !orphans.isEmpty { try bench.apply(entry.take()) }
        return orphans
    }

    @Test(arguments: [(200, 201), (1_024, 1_025), (1_025, nil)])
    func `a replaced string is removed page by page, or as a range`(pages: Int, listed: Int?) throws {
        var collector = Collector()
        try put("k", pages: pages)
        #expect(try collect(with: &collector).isEmpty)
        try bench.run { $0.put("k", "short") }
        #expect(try collect(with: &collector).map(\.pages?.count) == [listed])
        #expect(pageRowCount == 0)
    }

    @Test func `a string with more pages than an entry can delete is removed as a range`() throws {
        try put("k", pages: 200)
        try bench.run { $0.delete("k") }
        var collector = Collector()
        _ = try LimitScope([.entryPageBytes: 3_000]).enter { try collect(with: &collector) }
        #expect(pageRowCount == 0)
    }

    @Test func `the pages of a sparse bitmap are found in all its maps`() throws {
        for bit in [1_000, 200_000, 4_000_000] { try write(bench) { $0.call(.setbit, ["k", "\(bit)", "1"]) } }
        try bench.run { $0.delete("k") }
        var collector = Collector()
        #expect(try collect(with: &collector).map(\.pages?.count) == [6])
        #expect(pageRowCount == 0)
    }

    @Test func `a step stops after sixteen ranges, and reports its backlog`() throws {
        // A real tablet opens cursors much faster than `MemoryRowStore` does with this many rows.
        let cache = try EvictionBench()
        for _ in 0..<18 { try write(cache.applying) { $0.put("k", String(repeating: "x", count: 16 * 1_025)) } }
        var collector = Collector()
        #expect(try collector.step(cache.applying.pinned()).count == 16 && collector.hasBacklog)
        #expect(try collector.step(cache.applying.pinned()).count == 1 && !collector.hasBacklog)
    }

    @Test func `a shard is clean only after a whole pass without orphans, and until it changes`() throws {
        var collector = Collector()
        for _ in 0..<2 { try put("k", pages: 200) }
        // The leader's proposal may be lost, so the same orphan must be found again.
        #expect(try collector.step(bench.pinned()).count == 1 && !collector.isClean(at: store.mark))
        #expect(try collect(with: &collector).count == 1)
        #expect(try collect(with: &collector).isEmpty && collector.isClean(at: store.mark))
        try bench.run { $0.delete("k") }
        #expect(try !collector.isClean(at: store.mark) && collect(with: &collector).count == 1)
    }

    @Test func `the census counts a string once and an upload not as a key, without reading their pages`() throws {
        try put("long", pages: 1_000)
        try upload(bytes: 4_000, to: bench)
        let budget = TypeCensus.Budget(bytes: 30_000)
        let counts = try #require(try TypeCensus().afterStep(over: [bench.pinned()], budget: budget).counts)
        #expect(counts.keys == [.string: 1] && counts.orphanedBytes == 0)
        #expect((20_000..<20_600).contains(counts.bytes[.string] ?? 0))
        try bench.run { $0.delete("long") }
        let after = try #require(try TypeCensus().afterStep(over: [bench.pinned()], budget: budget).counts)
        #expect(after.keys.isEmpty && after.orphanedBytes >= 16_000)
    }

    @Test func `the largest keys show the stored size and the length, and no upload`() throws {
        try put("dense", pages: 200)
        try write(bench) { $0.call(.setbit, ["sparse", "7999999", "1"]) }
        try upload(bytes: 4_000, to: bench)
        let keys = try SpaceWalk.step(SpaceQuery(), from: SpaceCursor(), in: bench.pinned()).tally.keys
        #expect(keys.map(\.elements) == [3_200, 1_000_000])
        #expect((3_200..<3_250).contains(keys[0].bytes) && keys[1].bytes < 100)
    }

    @Test func `an abandoned upload is not counted as an expired key`() throws {
        try upload(bytes: 100, to: bench)
        bench.time += UploadedValue.lifeMilliseconds + 1
        try upload(bytes: 100, to: bench)
        #expect(bench.applier.expiredCount == 0)
    }

    @Test func `an upload is never evicted, and counts as soon as its key takes it over`() throws {
        let cache = try EvictionBench()
        let scope = EvictionScope(.first)
        cache.rules[scope] = EvictionRule(.allKeysLRU, bytesMax: 10_000)
        try upload(bytes: 20_000, to: cache.applying)
        #expect(try cache.settle() && cache.sizes[scope]?.bytes == 0)
        cache.rules[scope] = EvictionRule(.allKeysLRU, bytesMax: 30_000)
        let reference = UploadedValue.reference(to: Self.uploadKey, length: 20_000, checksum: 0)
        try write(cache.applying) { batch in
            Array("k".utf8).withUnsafeBytes { key in reference.withUnsafeBytes { batch.put(key, $0, tag: 0) } }
        }
        cache.workMax = 1
        cache.step()
        #expect((20_000..<20_050).contains(cache.sizes[scope]?.bytes ?? 0))
        (cache.workMax, cache.rules[scope]) = (8_192, EvictionRule(.allKeysLRU, bytesMax: 10_000))
        #expect(try cache.settle() && cache.keys().isEmpty)
    }
}

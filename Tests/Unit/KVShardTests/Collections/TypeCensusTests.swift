import KVBase
import KVRequests
import Testing

@testable import KVShard

struct TypeCensusTests {
    private let stores = [MemoryRowStore(), MemoryRowStore()]
    private let bench: ApplyBench<MemoryRowStore>

    init() { bench = ApplyBench(stores) }

    @Test func `a group that never stored a collection is not read`() throws {
        try bench.run { $0.put("k", "v") }
        makeUnreadable(stores[0])
        #expect(try TypeCensus().afterStep(over: pinned).counts == nil)
    }

    @Test func `one packed collection makes the census count all shards of its group`() throws {
        try bench.run { $0.put("k", "v") }
        try run(.sadd, ["s", "a"], shard: 1)
        let counts = try #require(try TypeCensus().afterStep(over: pinned).counts)
        #expect(counts.keys == [.string: 1, .set: 1])
        // The row has one byte each for the prefix, the key, the flags, the version and the value.
        #expect(counts.bytes[.string] == 5)
    }

    @Test func `pages count towards their collection's type, and as orphaned once its key is replaced`() throws {
        try run(.rpush, ["l"] + Self.elements, shard: 0)
        try run(.sadd, ["s"] + Self.elements, shard: 1)
        let (list, set) = (size(of: stores[0]), size(of: stores[1]))
        let before = try #require(try TypeCensus().afterStep(over: pinned).counts)
        #expect(before.bytes == [.list: list, .set: set] && before.orphanedBytes == 0)
        try bench.run { $0.delete("l") }
        let orphaned = size(of: stores[0])
        try run(.sadd, ["l", "a"], shard: 0)
        let after = try #require(try TypeCensus().afterStep(over: pinned).counts)
        #expect(after.keys == [.set: 2] && after.bytes[.list] == nil)
        #expect(after.orphanedBytes == orphaned && orphaned > 3_000)
    }

    @Test(arguments: [TypeCensus.Budget(rows: 5), TypeCensus.Budget(bytes: 500)])
    func `a pass in many small steps gives the same result, and none before its end`(budget: TypeCensus.Budget) throws {
        for number in 0..<20 { try bench.run { $0.put("k\(number)", "v") } }
        try run(.sadd, ["s"] + Self.elements, shard: 0)
        try run(.rpush, ["l"] + Self.elements, shard: 1)
        var (census, steps) = (TypeCensus(), 0)
        while census.counts == nil, steps < 1_000 {
            census = try census.afterStep(over: pinned, budget: budget)
            steps += 1
        }
        #expect(steps > 10)
        #expect(census.counts?.keys == [.string: 20, .set: 1, .list: 1])
        #expect(try census.counts == TypeCensus().afterStep(over: pinned).counts)
    }

    @Test func `after its rest the census reads only shards that have changed, and forgets those that left`() throws {
        try run(.sadd, ["a", "x"], shard: 0)
        try run(.sadd, ["b", "x"], shard: 1)
        var census = try TypeCensus().afterStep(over: pinned)
        makeUnreadable(stores[0])
        try run(.sadd, ["c", "x"], shard: 1)
        for _ in 0..<TypeCensus.restingSteps { census = try census.afterStep(over: pinned) }
        #expect(census.counts?.keys == [.set: 2])
        #expect(try census.afterStep(over: pinned).counts?.keys == [.set: 3])
        #expect(try census.afterStep(over: [pinned[0]]).counts?.keys == [.set: 1])
    }

    @Test func `after the first megabytes, the census of a quiet group reads only a little in each step`() throws {
        try run(.sadd, ["s", "a"], shard: 0)
        let value = String(repeating: "v", count: 64 << 10)
        for number in 0..<256 { try bench.run { $0.put("k\(number)", value) } }
        var (census, steps) = (TypeCensus(), 0)
        while census.counts == nil, steps < 1_000 {
            census = try census.afterStep(over: pinned)
            steps += 1
        }
        // Half of the 16 MiB are free, and each step earns another 128 KiB.
        #expect((50...70).contains(steps) && census.counts?.keys == [.string: 256, .set: 1])
    }

    private static let elements = (0..<300).map { "element-\($0)" }

    private var pinned: [PinnedShard<MemoryRowStore>] { bench.applier.shards.map { $0.pin() } }

    private func run(_ command: CollectionCommand, _ arguments: [String], shard: UInt32) throws {
        let payload = bench.payload(shard: shard) { $0.collection(command, arguments.map { Array($0.utf8) }, tag: 0) }
        #expect(try bench.apply(payload).map(\.reply.outcome) == [.result])
    }

    private func size(of store: MemoryRowStore) -> UInt64 {
        UInt64(store.rows.reduce(0) { $0 + $1.key.count + $1.value.count })
    }

    /// Adds a row that makes any scan of the shard throw.
    private func makeUnreadable(_ store: MemoryRowStore) { store.change { $0.rows[[1, 1]] = [0xff] } }
}

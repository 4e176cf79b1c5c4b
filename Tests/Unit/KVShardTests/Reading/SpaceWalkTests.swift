import KVBase
import KVRequests
import Testing

@testable import KVShard

@Suite struct `measuring the keys of a shard` {
    private let store = MemoryRowStore()
    private let bench: ApplyBench<MemoryRowStore>
    private static let elements = (0..<300).map { "element-\($0)" }

    init() { bench = ApplyBench([store]) }

    private func call(_ command: CollectionCommand, _ words: [String]) throws {
        try bench.run { $0.call(command, words) }
    }

    private func measure(
        _ query: SpaceQuery = SpaceQuery(),
        rows: Int = 50_000,
        from start: SpaceCursor = SpaceCursor()
    ) throws -> (tally: SpaceTally, steps: Int) {
        var (tally, steps, next) = (SpaceTally(), 0, Optional(start))
        while let cursor = next, steps < 1_000 {
            let piece = try SpaceWalk.step(query, from: cursor, in: bench.pinned(), rows: rows)
            tally.add(piece.tally, keysMax: query.topCount, prefixesMax: 100)
            (steps, next) = (steps + 1, piece.next)
        }
        return (tally, steps)
    }

    private func keyCounts(_ query: SpaceQuery) throws -> [String: UInt64] {
        let prefixes = try measure(query).tally.prefixes.map {
            ("\(Database(of: $0).number) \(String(decoding: Database.name(of: $0), as: UTF8.self))", $1.keyCount)
        }
        return Dictionary(uniqueKeysWithValues: prefixes)
    }

    @Test func `the largest keys come first, with the elements that clients see`() throws {
        try bench.run { $0.put("string", String(repeating: "x", count: 1_000)) }
        try call(.rpush, ["list"] + Self.elements)
        try call(.hset, ["hash", "a", "1", "b", "2"])
        try call(.xadd, ["stream", "1-1", "field", String(repeating: "x", count: 200)])
        try bench.run { $0.put("s", "") }
        var query = SpaceQuery()
        query.topCount = 4
        let tally = try measure(query).tally
        #expect(tally.keys.map(\.type) == [.list, .string, .stream, .hash])
        #expect(tally.keys.map(\.elements) == [300, 0, 1, 2] && tally.total.keyCount == 5)
        // The string's row has one byte each for its flags and version.
        #expect(tally.keys[0].bytes > 3_000 && tally.keys[1].bytes == 6 + 2 + 1_000)
    }

    @Test func `small steps stop inside a collection, and give the same result`() throws {
        for number in 0..<10 { try bench.run { $0.put("k:\(number)", String(repeating: "v", count: number)) } }
        try call(.sadd, ["k:5set"] + Self.elements)
        let (whole, small) = (try measure(), try measure(rows: 1))
        #expect(whole.steps == 1 && small.steps > 20 && whole.tally == small.tally)
    }

    @Test func `a collection that is replaced between two steps is measured anew`() throws {
        try call(.sadd, ["set"] + Self.elements)
        let cursor = try #require(try SpaceWalk.step(SpaceQuery(), from: .init(), in: bench.pinned(), rows: 1).next)
        #expect(cursor.pageBytes > 0)
        try bench.run { $0.delete("set") }
        try call(.rpush, ["set"] + Self.elements)
        #expect(try measure(from: cursor).tally == measure().tally)
    }

    @Test func `keys are grouped by database and by their parts after the prefix`() throws {
        for key in ["a:1", "a:x:1", "a:x:2:1", "a:z", "b::1", "plain"] { try bench.run { $0.put(key, "v") } }
        let third = try #require(Database(3))
        for key in [third.stored("a:1".utf8), Database.system.stored("a:1".utf8)] {
            try bench.run { batch in key.withUnsafeBytes { batch.put($0, $0, tag: 0) } }
        }
        var query = SpaceQuery()
        #expect(try keyCounts(query) == ["0 a:": 4, "0 b:": 1, "0 ": 1, "3 a:": 1])
        (query.prefix, query.databases) = (Array("a:".utf8), DatabaseSet(.first))
        #expect(try keyCounts(query) == ["0 a:": 2, "0 a:x:": 2])
        query.depth = 2
        #expect(try keyCounts(query) == ["0 a:": 2, "0 a:x:": 1, "0 a:x:2:": 1])
        (query.prefix, query.delimiter) = ([], Array("::".utf8))
        #expect(try keyCounts(query) == ["0 ": 5, "0 b::": 1])
    }

    @Test func `of too many prefixes the largest stay, and the tally says so`() {
        var tally = SpaceTally()
        for number in UInt8(1)...200 {
            tally.add(.init(keyCount: 1, bytes: number == 7 ? 1_000 : 1), to: [number], prefixesMax: 16)
            #expect(tally.prefixes.count <= 16 && tally.hasDroppedPrefixes == (number > 16))
        }
        #expect(tally.orderedPrefixes.first?.key == [7])
    }
}

import KVBase
import KVFakeService
import KVRequests
import Testing

@testable import KVCollections

@Suite struct StreamTests {
    private let run = MemoryKeyspace()

    private func refusal(_ command: CollectionCommand, _ line: String) -> String? {
        #expect(throws: ServiceError.self) { try run.run(command, words: line.split(separator: " ").map(String.init)) }?
            .message
    }

    /// Loads entries with the ids 1-0 to `count`-0, and a group `g` that has read none of them.
    private func fill(_ count: Int, value: String = "v") throws {
        let items = (1...count).flatMap { ["\($0)-0", "1:f,\(value.utf8.count):\(value),"] }
        try run.run(.xload, words: ["s", "stream", "replace", "none", "0"] + items)
        try run(.xgroupCreate, "s", "g", 0)
    }

    private func delivered(to consumer: String, _ options: String...) throws -> Int {
        let reply = try run.run(.xreadgroup, words: ["GROUP", "g", consumer] + options + ["STREAMS", "s", ">"])
        return reply.values?.first?.values?.last?.values?.count ?? 0
    }

    @Test func `a small stream has the documented bytes, and no pages`() throws {
        try run(.xadd, "s", "7-1", "a", "x")
        let id: [UInt8] = [0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 1]
        #expect(run.keys[[0x73]]?.bytes == [2, 7, 0, 7, 1, 0, 0, 1, 0, 0, 21, 5] + id + [1, 0x61, 1, 0x78, 0])
        #expect(run.pages.isEmpty)
    }

    /// A different checksum means that old and new replicas would diverge: such a change needs a new feature level.
    @Test func `the same commands always give the same pages`() throws {
        try fill(600)
        for step in 0..<100 {
            _ = try delivered(to: "c\(step % 3)", "COUNT", "5")
            try run(.xack, "s", "g", step * 2)
            try run(.xadd, "s", "MAXLEN", "~", 450, "*", "f", step)
        }
        let rows =
            (run.keys[[0x73]]?.bytes ?? []) + run.pages.sorted { $0.key < $1.key }.flatMap { $0.key.rowKey + $0.value }
        #expect(rows.withUnsafeBytes { SipHash.hash($0, seed: 0) } == 6_851_812_273_862_465_840)
    }

    @Test func `ids come from the logged time, and count on after one from the future`() throws {
        run.context.wallTime += 500
        #expect(try run(.xadd, "s", "*", "f", "v").text == "1000000-0")
        #expect(try run(.xadd, "s", "*", "f", "v").text == "1000000-1")
        try run(.xadd, "s", "2000000-\(UInt64.max)", "f", "v")
        #expect(try run(.xadd, "s", "*", "f", "v").text == "2000001-0")
        #expect(refusal(.xadd, "s 2000000-* f v")?.contains("equal or smaller") == true)
        run.advance(milliseconds: 2_000_000)
        #expect(try run(.xadd, "s", "*", "f", "v").text == "3000000-0")
        try run(.xsetid, "s", StreamID.max, "ENTRIESADDED", Int64.max)
        #expect(refusal(.xadd, "s * f v")?.contains("exhausted") == true)
    }

    @Test func `an emptied stream keeps its key, its last id and its groups`() throws {
        try fill(3_000)
        #expect(try run(.xtrim, "s", "MAXLEN", 0).number == 3_000)
        #expect(try run(.xlen, "s").number == 0)
        #expect(try run(.xlast, "s").text == "3000-0")
        #expect(try run(.xinfoGroups, "s").shown.contains("name g consumers 0 pending 0"))
        try run.verify()
    }

    @Test func `approximate trimming removes whole blocks, which are small if the entries are large`() throws {
        run.packedElementsMax = 100
        try fill(1_000)
        #expect(try run(.xtrim, "s", "MAXLEN", "~", 901).number == 0)
        #expect(try run(.xtrim, "s", "MAXLEN", 970).number == 30)
        #expect(try run(.xtrim, "s", "MINID", "~", 250).number == 170)
        #expect(try run(.xtrim, "s", "MAXLEN", "~", 0, "LIMIT", 150).number == 100)
        try fill(10, value: String(repeating: "v", count: 5_000))
        #expect(try run(.xtrim, "s", "MAXLEN", "~", 3).number == 7)
    }

    @Test func `a read that finds nothing changes no row, unless it creates the consumer`() throws {
        try run(.xgroupCreate, "s", "g", "$", "MKSTREAM")
        #expect(try delivered(to: "c") == 0)
        #expect(run.last?.changes.isEmpty == false)
        run.advance(milliseconds: 5)
        for id in [">", "0"] {
            try run(.xreadgroup, "GROUP", "g", "c", "STREAMS", "s", id)
            #expect(run.last?.changes.isEmpty == true)
        }
    }

    @Test func `a waiting reader learns whether there is anything to read`() throws {
        #expect(try [run(.xready, "s", "0-0"), run(.xlast, "s")].map(\.shown) == ["0", "0-0"])
        #expect(refusal(.xready, "s > g")?.hasPrefix("NOGROUP No such key 's'") == true)
        try fill(3)
        try run(.xdel, "s", 3)
        #expect(
            try [run(.xready, "s", 1), run(.xready, "s", 2), run(.xready, "s", ">", "g")].map(\.number) == [1, 0, 2]
        )
    }

    @Test func `the lag is exact after trimming, and unknown while a deletion lies ahead`() throws {
        func lag() throws -> String? { try run(.xinfoGroups, "s").values?.first?.values?.last?.shown }
        try fill(10)
        _ = try delivered(to: "c", "COUNT", "2")
        #expect(try lag() == "8")
        try run(.xtrim, "s", "MAXLEN", 5)
        #expect(try lag() == "5")
        _ = try delivered(to: "c", "COUNT", "2")
        #expect(try lag() == "3")
        try run(.xdel, "s", 9)
        #expect(try lag() == "null")
        _ = try delivered(to: "c")
        #expect(try lag() == "0")
    }

    @Test func `idle times grow with the leader's clock while nothing is logged`() throws {
        try fill(1)
        _ = try delivered(to: "c")
        run.context.wallTime += 70
        #expect(try run(.xpending, "s", "g", "IDLE", 70, "-", "+", 1).shown == "[[1-0 c 70 1]]")
    }

    @Test func `one read delivers at most 50,000 entries, and work among them stays logarithmic`() throws {
        try fill(StreamFormat.deliveriesMax + 2)
        #expect(try delivered(to: "a") == 50_000)
        let lines: [(CollectionCommand, String)] = [
            (.xreadgroup, "GROUP g b STREAMS s >"), (.xreadgroup, "GROUP g b STREAMS s 0"), (.xack, "s g 25000"),
            (.xpending, "s g"), (.xpending, "s g - + 2 b"), (.xclaim, "s g b 0 30000"), (.xinfoGroups, "s"),
            (.xautoclaim, "s g b 0 40000 COUNT 1"), (.xinfoConsumers, "s g"), (.xadd, "s MAXLEN 50002 * f v"),
            (.xgroupDelConsumer, "s g b"),
        ]
        for (command, line) in lines {
            try run.run(command, words: line.split(separator: " ").map(String.init))
            #expect(try #require(run.last).workBytes < 200_000, "\(command) \(line)")
        }
        #expect(try run(.xpending, "s", "g").shown == "[49997 1-0 50000-0 [[a 49997]]]")
    }

    @Test func `long replies end early or come in parts, and lose nothing`() throws {
        try run(.xgroupCreate, "s", "g", 0, "MKSTREAM")
        for id in 1...6 { try run(.xadd, "s", id, "f", String(repeating: "v", count: 3 << 20)) }
        #expect(try (0..<4).map { _ in try delivered(to: "a") } == [1, 1, 1, 1])
        #expect(try run(.xautoclaim, "s", "g", "b", 0, 0).values?.first?.text == "2-0")
        #expect(refusal(.xrange, "s - +")?.contains("over 16 MiB") == true)
        run.context.partBytes = 1 << 20
        #expect(
            try run(.xrevrange, "s", "+", "-").values?.map { $0.values?.first?.text }
                == (1...6).reversed().map { "\($0)-0" }
        )
    }

    @Test func `pages and copies keep the groups, and loading twice does no harm`() throws {
        try fill(300)
        _ = try [delivered(to: "a", "COUNT", "40"), delivered(to: "b", "COUNT", "40")]
        try run(.xdel, "s", 5)
        var cursor: Int64 = 0
        repeat {
            let page = try #require(run(.page, "s", cursor, 7).values)
            for _ in 0..<2 { try run.run(.xload, words: ["loaded", "stream", "extend", "keep", "0"] + page[2].texts) }
            cursor = try #require(page[1].integer)
        } while cursor != 0
        let row = try #require(run.keys[[0x73]])
        let copy = try CollectionEngine.move(row, from: [0x73], to: [0x63], keepsSource: true, on: run, run.context)
        for (key, row) in copy.changes.keys { run.keys[Array(key)] = row }
        for change in copy.changes.pages { run.pages[change.key] = change.page }
        let expected = try run(.xinfoStream, "s", "FULL", "COUNT", 0)
        for key in ["loaded", "c"] { #expect(try run(.xinfoStream, key, "FULL", "COUNT", 0) == expected) }
        try run.verify()
    }

    @Test(arguments: ["0-0 1:f,1:v,", "1-0 1:f,", "1-0 1:f,2:v,", "1-0 1:f1:v,", "state 1:1,", "group 1:g,1:1,2:-2,"])
    func `a malformed item is refused`(item: String) {
        #expect(refusal(.xload, "s stream extend keep 0 \(item)")?.hasPrefix("item 1 of the stream") == true)
        #expect(run.keys.isEmpty)
    }

    @Test func `the command that older nodes know cannot create a stream`() {
        #expect(refusal(.load, "s stream extend keep 0 1-0 1:f,1:v,") == "syntax error")
    }

    @Test func `verification finds a pending entry that its consumer lacks`() throws {
        try fill(1)
        _ = try delivered(to: "c")
        // Corrupt the id in the index entry, which is the page's fifth record.
        var row = try #require(run.keys[[0x73]])
        let cell = try #require(try Page(Array(row.bytes.dropFirst())).cell(index: 4))
        row.bytes[cell.key.upperBound] = 9
        run.keys[[0x73]] = row
        #expect(throws: DecodingError.self) { try run.verify() }
    }
}

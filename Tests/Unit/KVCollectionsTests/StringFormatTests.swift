import KVBase
import KVCollections
import KVFakeService
import KVRequests
import Testing

@Suite struct StringFormatTests {
    private let keyspace = MemoryKeyspace()
    private let key = Array("a".utf8)

    /// Stores the example of docs/formats/strings.md.
    init() throws {
        keyspace.context.strings = StringRules()
        try keyspace(.setbit, "a", 8 * (9 * 8_192 + 2), 1)
    }

    @Test func `a sparse string has a header, a head, a map and one page without its last zeros`() {
        func row(_ part: PageKey.Part, _ number: UInt64) -> PageKey {
            PageKey(slot: Slot(key: key), id: 1, part: part, number: number)
        }
        #expect(keyspace.keys[key]?.kind.isPagedString == true)
        #expect(keyspace.keys[key]?.bytes == [1, 0, 0, 0, 0, 0, 0, 0, 13, 0x83, 0xc0, 0x04, 1, 1])
        #expect(keyspace.pages == [row(.head, 0): key, row(.bucket, 0): [0, 2], row(.bytes, 9): [0, 0, 0x80]])
    }

    @Test func `clearing the last bit removes the page and the map, and keeps the length`() throws {
        try keyspace(.setbit, "a", 8 * (9 * 8_192 + 2), 0)
        #expect(keyspace.pages.keys.map(\.part) == [.head])
        #expect(try StringHeader(try #require(keyspace.keys[key])).length == 73_731)
    }

    @Test func `a count of pages that is too low is damage`() throws {
        keyspace.keys[key]?.bytes[12] = 0
        #expect(throws: DecodingError.self) { try keyspace(.setbit, "a", 8 * (9 * 8_192 + 2), 0) }
        let row = try #require(keyspace.keys[key])
        #expect(throws: DecodingError.self) { try CollectionEngine.verify(row, of: key[...], on: keyspace) }
    }

    @Test func `tools read absent pages as zeros`() throws {
        var pieces: [[UInt8]] = []
        try StringContents(key[...], try #require(keyspace.keys[key]), on: keyspace).forEachPiece(pieceBytes: 73_729) {
            pieces.append($0)
        }
        #expect(pieces == [[UInt8](repeating: 0, count: 73_729), [0, 0x80]])
    }

    @Test func `an edit moves a string into pages above two pages, and a whole value above 128`() throws {
        func isPaged(_ name: String) -> Bool? { keyspace.keys[Array(name.utf8)]?.kind.isSpread }
        try keyspace(.setbit, "edited", 8 * 16_384 - 1, 1)
        try keyspace(.load, "whole", "string", "replace", "none", 0, String(repeating: "x", count: 1 << 20))
        #expect(isPaged("edited") == false && isPaged("whole") == false)
        try keyspace(.setbit, "edited", 8 * 16_384, 1)
        try keyspace(.load, "whole", "string", "replace", "none", 0, String(repeating: "x", count: 1 << 20 + 1))
        #expect(isPaged("edited") == true && isPaged("whole") == true)
    }
}

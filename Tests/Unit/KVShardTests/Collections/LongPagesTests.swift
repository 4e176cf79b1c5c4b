import KVBase
import KVCollections
import Testing

@testable import KVShard

@Suite struct LongPagesTests {
    private func page(_ number: UInt64, of id: UInt64 = 7) -> PageKey {
        PageKey(slot: Slot(rawValue: 1), id: id, part: .node, number: number)
    }

    @Test func `a huge element counts until the last one is removed`() {
        var pages = LongPages()
        pages.note(bytes: 5_000, of: page(1))
        pages.note(bytes: 4_000_000, of: page(2))
        pages.note(bytes: 1_000_000, of: page(3))
        pages.note(bytes: 0, of: page(2))
        #expect(pages.bytes(of: 7) >= 1_000_000)
        #expect(pages.bytes(of: 8) == 0)
        pages.note(bytes: 0, of: page(3))
        #expect(pages.bytes(of: 7) == 5_000)
    }

    @Test func `a huge value from before the start does not make every collection huge`() {
        let pages = LongPages(bytes: 4_000_000, through: 7)
        #expect(pages.bytes(of: 7) == 128 << 10)
        #expect(pages.bytes(of: 8) == 0)
    }

    @Test func `too many huge pages become one lasting estimate`() {
        var pages = LongPages()
        for number in 0..<UInt64(LongPages.hugeCountMax) { pages.note(bytes: 1 << 20, of: page(number)) }
        pages.note(bytes: 2 << 20, of: page(0, of: 9))
        #expect(pages.bytes(of: 7) == 128 << 10)
        #expect(pages.bytes(of: 9) == 2 << 20)
    }
}

import KVCollections

/// The maps of a long string, which list its stored pages even after its key is gone.
///
/// They are 65,536 times smaller than those pages; see docs/formats/strings.md.
struct StringMaps {
    private let head: PageKey
    private var maps: [(number: UInt64, bits: [UInt8])] = []

    init<Store: RowStore>(of head: PageKey, _ reader: ShardReader<Store>) throws(ApplyError) {
        self.head = head
        let end = PageKey(slot: head.slot, id: head.id, part: .node)
        var walk = try ShardWalk(reader, lower: head.pageBounds.lower, upper: end.rowKey, readsStrings: false)
        while walk.isInside, let map = PageKey(rowKey: walk.rowKey) {
            maps.append((map.number, Array(walk.rowBytes)))
            try walk.step()
        }
    }

    var pageCount: Int { maps.reduce(0) { $1.bits.reduce($0) { $0 + $1.nonzeroBitCount } } }

    /// The stored pages, in ascending order.
    var pages: [PageKey] {
        var pages: [PageKey] = []
        for (number, bits) in maps {
            let first = number &* UInt64(StringHeader.pagesPerMap)
            for bit in 0..<8 * bits.count where bits[bit / 8] & (UInt8(1) << (bit % 8)) != 0 {
                pages.append(PageKey(slot: head.slot, id: head.id, part: .bytes, number: first &+ UInt64(bit)))
            }
        }
        return pages
    }
}

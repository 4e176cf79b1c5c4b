import KVCollections

/// The maps of a long string, which list its stored pages even after its key is gone.
///
/// They are 65,536 times smaller than those pages; see docs/formats/strings.md.
struct StringMaps {
    private static let pagesPerMap: UInt64 = 1_024

    private let head: PageKey
    private var maps: [(number: UInt64, bits: [UInt8])] = []

    init<Store: RowStore>(of head: PageKey, _ reader: ShardReader<Store>) throws(ApplyError) {
        self.head = head
        let end = PageKey(slot: head.slot, id: head.id, part: .node)
        var walk = try ShardWalk(reader, lower: head.pageBounds.lower, upper: end.rowKey)
        while walk.isInside, let map = PageKey(rowKey: walk.rowKey) {
            maps.append((map.number, Array(walk.rowBytes)))
            try walk.step()
        }
    }

    var pageCount: Int { maps.reduce(0) { $1.bits.reduce($0) { $0 + $1.nonzeroBitCount } } }

    /// The stored pages, in ascending order.
    var pages: [PageKey] {
        maps.flatMap { map in
            (0..<8 * map.bits.count).filter { map.bits[$0 / 8] >> ($0 % 8) & 1 == 1 }.map {
                PageKey(
                    slot: head.slot,
                    id: head.id,
                    part: .bytes,
                    number: map.number &* Self.pagesPerMap &+ UInt64($0)
                )
            }
        }
    }
}

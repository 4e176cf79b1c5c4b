import KVStorage

/// Looks up single rows in the tables of one tablet, and caches recently decoded blocks.
///
/// An unreadable block is skipped, and is recorded as an inspection finding for its table.
final class TableLookup {
    private struct Table {
        let inspector: SSTableInspector
        /// The data blocks, each with an upper bound for its keys.
        let blocks: [(bound: [UInt8], block: InspectedBlock)]
    }

    /// The cache is emptied when it exceeds this size.
    private static let cachedBytesMax = 4 << 20

    private let inspectors: [SSTableInspector]
    private lazy var tables = inspectors.map { Table(inspector: $0, blocks: $0.boundedDataBlocks()) }
    private lazy var ranges = inspectors.flatMap(\.ranges)
    private var cache: [SIMD2<Int>: [InspectedEntry]] = [:]
    private var cachedBytes = 0

    init(_ inspectors: [SSTableInspector]) { self.inspectors = inspectors }

    /// The key's newest value; nil if the key is absent or deleted, or if its value is lost.
    func value(of key: [UInt8]) -> [UInt8]? {
        let found = tables.indices.compactMap { number in entry(of: key, inTable: number).map { (number, $0) } }
        guard let (number, newest) = found.max(by: { $0.1.sequence < $1.1.sequence }), !newest.isDeletion,
            !ranges.contains(where: { $0.sequence >= newest.sequence && $0.covers(key) })
        else { return nil }
        let whole = tables[number].inspector.resolved(newest)
        return whole.isValueElsewhere ? nil : whole.value
    }

    private func entry(of key: [UInt8], inTable number: Int) -> InspectedEntry? {
        let table = tables[number]
        guard table.inspector.filterMayContain(key) != false else { return nil }
        var (low, high) = (0, table.blocks.count)
        while low < high {
            let middle = (low + high) / 2
            if table.blocks[middle].bound.lexicographicallyPrecedes(key) { low = middle + 1 } else { high = middle }
        }
        for index in low..<table.blocks.count {
            if let entry = entries(ofBlock: index, inTable: number).first(where: { $0.key == key }) { return entry }
            guard table.blocks[index].bound == key else { break }
        }
        return nil
    }

    private func entries(ofBlock index: Int, inTable number: Int) -> [InspectedEntry] {
        if let entries = cache[SIMD2(number, index)] { return entries }
        if cachedBytes > Self.cachedBytesMax { (cache, cachedBytes) = ([:], 0) }
        let entries = tables[number].inspector.entries(of: tables[number].blocks[index].block) ?? []
        cachedBytes += entries.reduce(0) { $0 + $1.key.count + $1.value.count + MemoryLayout<InspectedEntry>.stride }
        cache[SIMD2(number, index)] = entries
        return entries
    }
}

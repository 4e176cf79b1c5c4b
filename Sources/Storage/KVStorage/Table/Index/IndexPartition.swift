/// The filter and the index of some adjacent data blocks, in one block that is read through the block cache.
///
/// A lookup thus needs one read for both. See docs/formats/sstable.md.
struct IndexPartition {
    private static let trailerBytes = 4

    let filter: BloomView
    /// A view of the block that `filter` keeps alive.
    private let entries: IndexBlock

    /// Returns nil if the block is malformed.
    init?(_ block: Block) {
        let end = block.count - Self.trailerBytes
        guard end >= 0 else { return nil }
        let split = Int(UInt32(littleEndian: block.base.loadUnaligned(fromByteOffset: end, as: UInt32.self)))
        guard split <= end, let filter = try? BloomView(block, count: split),
            let entries = IndexBlock(ByteView(block.base + split, end - split))
        else { return nil }
        (self.filter, self.entries) = (filter, entries)
    }

    var blockCount: Int { entries.count }

    /// Calls `body` with the partition's index, which is valid only during the call.
    @inline(__always)
    func withIndex<R, E: Error>(_ body: (IndexBlock) throws(E) -> R) throws(E) -> R {
        defer { withExtendedLifetime(filter) {} }
        return try body(entries)
    }

    /// Completes a partition whose filter is already in `buffer`.
    static func finish(_ buffer: GrowBuffer, index: ByteView) {
        let filterBytes = UInt32(buffer.count)
        buffer.append(index)
        buffer.append(littleEndian: filterBytes)
    }
}

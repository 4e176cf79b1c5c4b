import KVBase

/// Collects a table's index and filter, and writes them whole or in partitions.
final class IndexBuilder {
    /// Writes a block of the given type, and returns its handle.
    typealias BlockWriter = (_ type: UInt8, _ raw: ByteView) throws(StorageError) -> BlockHandle

    struct Written {
        let index: BlockHandle
        let filter: BlockHandle
        /// The number of data blocks in each partition, as varints; empty if there are no partitions.
        let partitions: [UInt8]
        /// The memory that the table will need while it is open.
        let pinnedBytes: Int
    }

    private let hasFilter: Bool
    private let index = BlockBuilder(restartInterval: 1, capacity: 64 * 1024)
    private let scratch = GrowBuffer(capacity: 256)
    private var hashes = KeyHashes()
    /// For each data block, the number of keys up to its end.
    private var keyEnds: [Int] = []

    init(hasFilter: Bool) { self.hasFilter = hasFilter }

    var keyCount: Int { hashes.count }

    @inline(__always)
    func add(key: ByteView) { hashes.append(hashKey(key)) }

    /// Ends a data block's keys; the block itself may be written later.
    func endBlock() { keyEnds.append(hashes.count) }

    /// Adds the next data block, which has been written.
    func add(separator: ByteView, _ handle: BlockHandle) {
        handle.encoded.withView { index.add(separator, 0, $0, shared: 0) }
    }

    /// Writes the filter and the index; if they need more than `wholeBytesMax`, they are cut into partitions.
    func finish(wholeBytesMax: Int, partitionBytes: Int, _ write: BlockWriter) throws(StorageError) -> Written {
        let bytes = index.rawSize + filterBytes(keys: keyCount)
        guard bytes > max(wholeBytesMax, partitionBytes), keyEnds.count > 1 else {
            return try writeRoot(index, keys: 0..<keyCount, partitions: [], write)
        }
        let root = BlockBuilder(restartInterval: 1, capacity: 4096)
        let part = BlockBuilder(restartInterval: 1, capacity: 2 * partitionBytes)
        var (partitions, firstKey) = ([UInt8](), 0)
        let whole = IndexBlock(index.finish())
        for (block, keyEnd) in keyEnds.enumerated() {
            guard let (separator, handle) = try? whole?.entry(at: block) else {
                preconditionFailure("cannot read entry \(block) of the index that was just built")
            }
            part.add(separator, 0, handle, shared: 0)
            let isFull = part.rawSize + filterBytes(keys: keyEnd - firstKey) >= partitionBytes
            guard isFull || block == keyEnds.count - 1 else { continue }
            buildFilter(keys: firstKey..<keyEnd)
            IndexPartition.finish(scratch, index: part.finish())
            let written = try write(SSTableFormat.BlockType.partition, scratch.view)
            written.encoded.withView { root.add(separator, 0, $0, shared: 0) }
            partitions.append(varint: UInt64(part.entryCount))
            part.reset()
            firstKey = keyEnd
        }
        return try writeRoot(root, keys: nil, partitions: partitions, write)
    }

    private func writeRoot(
        _ root: BlockBuilder,
        keys: Range<Int>?,
        partitions: [UInt8],
        _ write: BlockWriter
    ) throws(StorageError) -> Written {
        buildFilter(keys: keys)
        let pinnedBytes = SSTableReader.memoryBytes(index: root.rawSize, filter: scratch.count, root.entryCount)
        let filter = try write(SSTableFormat.BlockType.filter, scratch.view)
        let index = try write(SSTableFormat.BlockType.index, root.finish())
        return Written(index: index, filter: filter, partitions: partitions, pinnedBytes: pinnedBytes)
    }

    private func filterBytes(keys: Int) -> Int { hasFilter ? keys * BloomFilter.bitsPerKey / 8 : 0 }

    /// Puts the filter of these keys into `scratch`; without keys, it is a filter that every key passes.
    private func buildFilter(keys: Range<Int>?) {
        scratch.removeAll()
        guard hasFilter, let keys else { return BloomFilter.buildOpen(into: scratch) }
        BloomFilter.build(hashes, keys: keys, into: scratch)
    }
}

import CMemory
import KVBase
import KVEnvironment
import KVLog

/// An open table, which keeps its index and filter in memory and reads data blocks through the shared cache.
///
/// If the index is partitioned, only its root stays in memory, and the partitions go through the cache too. Thread-safe.
///
/// Every block's checksum is verified before the block is used. The checksum is seeded with the table's uid and the
/// block's offset.
final class SSTableReader: Sendable {
    let path: String
    let uid: UInt64
    let size: UInt64
    let properties: SSTableProperties
    let ranges: RangeTombstoneSet?
    let metaHandle: BlockHandle
    private let file: any File
    private let cache: BlockCache
    private let scratches: ReadScratchPool
    private let index: Block
    private let fences: IndexFences
    private let filter: BloomView
    private let isPartitioned: Bool

    enum Lookup {
        case absent
        case needsDisk
        case found(tag: UInt64, value: ByteView, pin: Block)
    }

    /// Opens a table and checks header, footer, index, filter and properties.
    init(_ file: any File, uid expected: UInt64?, cache: BlockCache, scratches: ReadScratchPool) throws(StorageError) {
        path = file.path
        self.file = file
        self.cache = cache
        self.scratches = scratches
        let size: UInt64
        do throws(FileError) { size = try file.size() } catch { throw .file(error) }
        self.size = size
        let footer = try SSTableFooter(file, size: size)
        uid = footer.uid
        try SSTableFooter.checkHeader(file, uid: footer.uid, version: footer.version)
        if let expected, expected != footer.uid {
            throw .corruption(
                file: file.path,
                offset: size - UInt64(SSTableFormat.footerSize),
                length: UInt64(SSTableFormat.footerSize),
                what: "uid \(hexadecimal(footer.uid)), the manifest says \(hexadecimal(expected))"
            )
        }
        let blocks = BlockFile(file: file, uid: footer.uid, size: size, scratches: scratches)
        index = try blocks.read(footer.index, type: SSTableFormat.BlockType.index)
        let filterBlock = try blocks.read(footer.filter, type: SSTableFormat.BlockType.filter)
        do { filter = try BloomView(filterBlock) } catch { throw blocks.corrupt(footer.filter, error.what) }
        guard let layout = BlockLayout(index.view), let fences = IndexFences(layout) else {
            throw blocks.corrupt(footer.index, "not a block of index entries")
        }
        self.fences = fences
        metaHandle = footer.meta
        let meta = try blocks.read(footer.meta, type: SSTableFormat.BlockType.meta)
        do throws(DecodingError) { properties = try SSTableProperties(decoding: meta.view.buffer) } catch {
            throw blocks.corrupt(footer.meta, "properties: \(error)")
        }
        let partitionCount = properties.partitionEnds.count
        isPartitioned = partitionCount > 0
        guard partitionCount == 0 || partitionCount == fences.count else {
            throw blocks.corrupt(footer.meta, "\(partitionCount) partitions, the index has \(fences.count)")
        }
        if let handle = properties.ranges {
            let block = try blocks.read(handle, type: SSTableFormat.BlockType.ranges)
            do throws(DecodingError) { ranges = try SSTableProperties.decodeRanges(block.view.buffer) } catch {
                throw blocks.corrupt(handle, "range deletions: \(error)")
            }
        } else {
            ranges = nil
        }
    }

    deinit { file.close() }

    /// The approximate memory that the open table uses.
    var memoryBytes: Int {
        let pages = (properties.expiryIndex?.pages.count ?? 0) * MemoryLayout<ExpiryIndex.Page>.stride
        let ends = properties.partitionEnds.count * MemoryLayout<UInt32>.size
        return Self.memoryBytes(index: index.count, filter: filter.byteCount, fences.count) + pages + ends
    }

    /// The memory for an index and a filter of these sizes, for the fences of `entryCount` entries, and for the reader.
    static func memoryBytes(index: Int, filter: Int, _ entryCount: Int) -> Int {
        index + filter + entryCount * 2 * MemoryLayout<UInt64>.size + 1_024
    }

    /// Finds the newest entry for `key` whose sequence number is at most the one in `seekTag`.
    func find(_ key: ByteView, _ hash: UInt64, _ seekTag: UInt64, memoryOnly: Bool) throws(StorageError) -> Lookup {
        guard filter.mayContain(hash) else {
            cache.countFilterNegative()
            return .absent
        }
        guard let position = try rootPosition(notBefore: key) else { return .absent }
        var handle = try rootHandle(at: position)
        if isPartitioned {
            guard let partition = try partition(position, memoryOnly: memoryOnly) else { return .needsDisk }
            guard partition.filter.mayContain(hash) else {
                cache.countFilterNegative()
                return .absent
            }
            handle = try self.handle(at: try self.position(notBefore: key, in: partition), in: partition)
        }
        let blockKey = BlockKey(uid: uid, offset: handle.offset)
        let cached = cachedBlock(blockKey)
        let block: Block
        if let cached {
            block = cached
        } else if memoryOnly {
            guard let read = readInline(handle, type: SSTableFormat.BlockType.data) else { return .needsDisk }
            block = read
        } else {
            block = try readBlock(handle)
        }
        switch BlockSearch.newest(block.view, key, seekTag) {
        case .absent:
            cache.countFalsePositive()
            // Blocks read for a Bloom filter's false positives should not fill the cache.
            if cached == nil { cache.offer(blockKey, block, wasUseful: false) }
            return .absent
        case .found(let tag, let value):
            if cached == nil, memoryOnly {
                cache.offer(blockKey, block, wasUseful: true)
            } else if cached == nil {
                // Always cache this block: it may have come from the disk, so reading it again would be expensive.
                cache.insert(blockKey, block)
            }
            return .found(tag: tag, value: value, pin: block)
        case .corrupt: throw corrupt(handle, "malformed entries")
        }
    }

    /// Whether the filter may hold a key with this hash.
    func filterMayContain(_ key: ByteView, _ hash: UInt64) throws(StorageError) -> Bool {
        guard isPartitioned else { return filter.mayContain(hash) }
        guard let position = try rootPosition(notBefore: key) else { return false }
        return try partition(position).filter.mayContain(hash)
    }

    /// A data block from the cache, else from the file.
    func dataBlock(_ handle: BlockHandle, fillCache: Bool = true) throws(StorageError) -> Block {
        let blockKey = BlockKey(uid: uid, offset: handle.offset)
        if let block = cachedBlock(blockKey) { return block }
        let block = try readBlock(handle)
        if fillCache { cache.insert(blockKey, block) }
        return block
    }

    /// Calls `body` with the key, tag and value of each entry of a data block.
    @inline(__always)
    func forEachEntry(
        inBlock position: Int,
        fillCache: Bool,
        _ body: (ByteView, UInt64, ByteView) throws(StorageError) -> Void
    ) throws(StorageError) {
        let handle = try handle(at: position)
        let block = try dataBlock(handle, fillCache: fillCache)
        var cursor = BlockCursor()
        defer { withExtendedLifetime(block) { cursor.destroy() } }
        cursor.open(block.view)
        cursor.seekToFirst()
        while cursor.isValid {
            try body(cursor.key, cursor.tag, cursor.value)
            cursor.next()
        }
        if cursor.isCorrupt { throw corrupt(handle, "malformed entries") }
    }

    /// Reads a part of the meta block, which is never compressed; the caller must check the bytes.
    func readMeta(_ place: Range<Int>) throws(StorageError) -> [UInt8] {
        let offset = metaHandle.offset + UInt64(SSTableFormat.blockHeaderSize + place.lowerBound)
        return try SSTableFooter.read(file, offset, place.count)
    }

    @inline(__always)
    private func cachedBlock(_ blockKey: BlockKey) -> Block? {
        guard let block = cache.find(blockKey) else { return nil }
        // Prefetch the end of the block, because a search starts with the restart points stored there.
        kv_prefetch(block.base + max(0, block.count &- 4))
        return block
    }

    /// Reads a block from the page cache, unless the event loops have used up their allowance.
    private func readInline(_ handle: BlockHandle, type: UInt8) -> Block? {
        guard cache.takeInlineRead() else { return nil }
        let block = blockFile.readIfCached(handle, type: type)
        if block == nil { cache.countColdRead() } else { cache.countInlineRead() }
        return block
    }

    private func readBlock(_ handle: BlockHandle) throws(StorageError) -> Block {
        try blockFile.read(handle, type: SSTableFormat.BlockType.data)
    }

    private var blockFile: BlockFile { BlockFile(file: file, uid: uid, size: size, scratches: scratches) }

    // MARK: The index

    /// The number of data blocks.
    var blockCount: Int { isPartitioned ? firstBlock(ofPartition: fences.count) : fences.count }

    /// The first data block whose index key is at or after `key`; nil if there is no such block.
    @inline(__always)
    func indexPosition(notBefore key: ByteView) throws(StorageError) -> Int? {
        guard let position = try rootPosition(notBefore: key) else { return nil }
        guard isPartitioned else { return position }
        return try firstBlock(ofPartition: position) + self.position(notBefore: key, in: partition(position))
    }

    /// The handle of a data block.
    @inline(__always)
    func handle(at position: Int) throws(StorageError) -> BlockHandle {
        guard isPartitioned else { return try rootHandle(at: position) }
        let number = properties.partitionEnds.partitionPoint { Int($0) > position }
        return try handle(at: position - firstBlock(ofPartition: number), in: partition(number))
    }

    /// The first entry of the index in memory whose key is at or after `key`.
    @inline(__always)
    private func rootPosition(notBefore key: ByteView) throws(StorageError) -> Int? {
        let candidates = fences.candidates(key)
        let low = candidates.isEmpty ? candidates.lowerBound : try firstNotBefore(key, candidates)
        return low < fences.count ? low : nil
    }

    /// Binary-searches the full index keys.
    private func firstNotBefore(_ key: ByteView, _ candidates: Range<Int>) throws(StorageError) -> Int {
        guard let position = try? IndexBlock(index.view)?.firstNotBefore(key, among: candidates) else {
            throw indexCorrupt()
        }
        return position
    }

    @inline(__always)
    private func rootHandle(at position: Int) throws(StorageError) -> BlockHandle {
        guard let handle = fences.handle(at: position) ?? (try? IndexBlock(index.view)?.handle(at: position)) else {
            throw indexCorrupt()
        }
        return handle
    }

    private func firstBlock(ofPartition number: Int) -> Int {
        number == 0 ? 0 : Int(properties.partitionEnds[number - 1])
    }

    private func partition(_ number: Int) throws(StorageError) -> IndexPartition {
        guard let partition = try partition(number, memoryOnly: false) else { throw indexCorrupt() }
        return partition
    }

    /// Returns a partition from the cache or the file; with `memoryOnly`, nil if that would wait for the disk.
    @inline(never)
    private func partition(_ number: Int, memoryOnly: Bool) throws(StorageError) -> IndexPartition? {
        let (handle, type) = (try rootHandle(at: number), SSTableFormat.BlockType.partition)
        let blockKey = BlockKey(uid: uid, offset: handle.offset)
        var block = cachedBlock(blockKey)
        if block == nil {
            block = memoryOnly ? readInline(handle, type: type) : try blockFile.read(handle, type: type)
            if let block { cache.insert(blockKey, block) }
        }
        guard let block else { return nil }
        guard let partition = IndexPartition(block),
            partition.blockCount == firstBlock(ofPartition: number + 1) - firstBlock(ofPartition: number)
        else { throw corrupt(handle, "malformed partition \(number) of the index") }
        return partition
    }

    /// The partition's first block whose index key is at or after `key`; the root says that it has such a block.
    private func position(notBefore key: ByteView, in partition: IndexPartition) throws(StorageError) -> Int {
        let found = partition.withIndex { try? $0.firstNotBefore(key, among: 0..<$0.count) }
        guard let found, found < partition.blockCount else { throw indexCorrupt() }
        return found
    }

    private func handle(at position: Int, in partition: IndexPartition) throws(StorageError) -> BlockHandle {
        guard let handle = partition.withIndex({ try? $0.handle(at: position) }) else { throw indexCorrupt() }
        return handle
    }

    func corrupt(_ handle: BlockHandle, _ what: String) -> StorageError {
        .corruption(file: path, offset: handle.offset, length: UInt64(handle.length), what: what)
    }

    private func indexCorrupt() -> StorageError {
        .corruption(file: path, length: size, what: "malformed index entries")
    }
}

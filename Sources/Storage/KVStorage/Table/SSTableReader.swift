import CMemory
import KVBase
import KVEnvironment
import KVLog

/// An open table, which keeps its index and filter in memory and reads data blocks through the shared cache.
///
/// Thread-safe.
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
        try SSTableFooter.checkHeader(file, uid: footer.uid)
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
        return index.count + filter.byteCount + fences.count * 2 * MemoryLayout<UInt64>.size + pages
    }

    /// Finds the newest entry for `key` whose sequence number is at most the one in `seekTag`.
    func find(_ key: ByteView, _ hash: UInt64, _ seekTag: UInt64, memoryOnly: Bool) throws(StorageError) -> Lookup {
        guard filter.mayContain(hash) else {
            cache.countFilterNegative()
            return .absent
        }
        guard let handle = try blockHandle(for: key) else { return .absent }
        let blockKey = BlockKey(uid: uid, offset: handle.offset)
        let cached = cachedBlock(blockKey)
        let block: Block
        if let cached {
            block = cached
        } else if memoryOnly {
            guard cache.takeInlineRead(), let read = blockFile.readIfCached(handle) else { return .needsDisk }
            cache.countInlineRead()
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
    func filterMayContain(_ hash: UInt64) -> Bool { filter.mayContain(hash) }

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

    private func readBlock(_ handle: BlockHandle) throws(StorageError) -> Block {
        try blockFile.read(handle, type: SSTableFormat.BlockType.data)
    }

    private var blockFile: BlockFile { BlockFile(file: file, uid: uid, size: size, scratches: scratches) }

    /// The only block that can contain `key`; nil if the key is past the table's end.
    private func blockHandle(for key: ByteView) throws(StorageError) -> BlockHandle? {
        guard let position = try indexPosition(notBefore: key) else { return nil }
        return try handle(at: position)
    }

    var blockCount: Int { fences.count }

    /// The first data block whose index key is at or after `key`; nil if there is no such block.
    @inline(__always)
    func indexPosition(notBefore key: ByteView) throws(StorageError) -> Int? {
        let candidates = fences.candidates(key)
        var low = candidates.lowerBound
        if !candidates.isEmpty { low = try firstNotBefore(key, candidates) }
        return low < fences.count ? low : nil
    }

    /// Binary-searches the full index keys.
    private func firstNotBefore(_ key: ByteView, _ candidates: Range<Int>) throws(StorageError) -> Int {
        guard let layout = BlockLayout(index.view) else { throw indexCorrupt() }
        var entry = BlockEntry()
        var low = candidates.lowerBound
        var high = candidates.upperBound
        while low < high {
            let middle = (low &+ high) / 2
            guard entry.parse(layout.base, layout.restart(middle), layout.limit), entry.shared == 0 else {
                throw indexCorrupt()
            }
            if compareBytes(ByteView(layout.base + entry.keyOffset, entry.unshared), key) < 0 {
                low = middle &+ 1
            } else {
                high = middle
            }
        }
        return low
    }

    @inline(__always)
    func handle(at position: Int) throws(StorageError) -> BlockHandle {
        if let handle = fences.handle(at: position) { return handle }
        var entry = BlockEntry()
        guard let layout = BlockLayout(index.view), entry.parse(layout.base, layout.restart(position), layout.limit),
            let handle = BlockHandle(ByteView(layout.base + entry.valueOffset, entry.valueLength))
        else { throw indexCorrupt() }
        return handle
    }

    func corrupt(_ handle: BlockHandle, _ what: String) -> StorageError {
        .corruption(file: path, offset: handle.offset, length: UInt64(handle.length), what: what)
    }

    private func indexCorrupt() -> StorageError {
        .corruption(file: path, length: size, what: "malformed index entries")
    }
}

/// The last 64 bytes of a table.
struct SSTableFooter {
    let meta: BlockHandle
    let index: BlockHandle
    let filter: BlockHandle
    let uid: UInt64
    let blockCount: UInt32

    init(_ file: any File, size: UInt64) throws(StorageError) {
        guard size >= UInt64(SSTableFormat.headerSize + SSTableFormat.footerSize) else {
            throw .corruption(file: file.path, length: size, what: "too short for a table")
        }
        let offset = size - UInt64(SSTableFormat.footerSize)
        let bytes = try Self.read(file, offset, SSTableFormat.footerSize)
        func require(_ holds: Bool, at field: Int, _ what: @autoclosure () -> String) throws(StorageError) {
            guard !holds else { return }
            let what = "footer: \(DecodingError.invalid(offset: field, what: what()))"
            throw .corruption(file: file.path, offset: offset, length: UInt64(SSTableFormat.footerSize), what: what)
        }
        func handle(at field: Int) -> BlockHandle {
            BlockHandle(offset: bytes.number(UInt64.self, at: field), length: bytes.number(UInt32.self, at: field + 8))
        }
        (meta, index, filter) = (handle(at: 0), handle(at: 12), handle(at: 24))
        uid = bytes.number(UInt64.self, at: 36)
        let version = bytes.number(UInt32.self, at: 44)
        blockCount = bytes.number(UInt32.self, at: 48)
        let magic = bytes.number(UInt64.self, at: 56)
        try require(magic == SSTableFormat.footerMagic, at: 56, "footer magic \(hexadecimal(magic))")
        try require(bytes.number(UInt32.self, at: 52) == SSTableChecksum.ofFooter(bytes), at: 52, "footer checksum")
        try require(version == UInt32(SSTableFormat.version), at: 44, "format version \(version)")
        try require([meta, index, filter].allSatisfy { $0.isInside(offset) }, at: 0, "a block outside the file")
    }

    /// Validates the table's 32-byte header.
    static func checkHeader(_ file: any File, uid: UInt64) throws(StorageError) {
        let bytes = try read(file, 0, SSTableFormat.headerSize)
        guard bytes.number(UInt64.self, at: 0) == SSTableFormat.headerMagic,
            bytes.number(UInt16.self, at: 8) == SSTableFormat.version,
            bytes.number(UInt32.self, at: 12) == SSTableChecksum.ofHeader(bytes),
            bytes.number(UInt64.self, at: 16) == uid
        else {
            throw .corruption(
                file: file.path,
                length: UInt64(SSTableFormat.headerSize),
                what: "header does not match the footer"
            )
        }
    }

    static func read(_ file: any File, _ offset: UInt64, _ count: Int) throws(StorageError) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        try bytes.withUnsafeMutableBufferPointer { (buffer) throws(StorageError) in
            try file.readWhole(into: UnsafeMutableRawBufferPointer(buffer), at: offset)
        }
        return bytes
    }
}

import KVBase
import KVEnvironment

/// Writes one table file.
///
/// The file has these parts, in order:
/// 1. The header.
/// 2. The data blocks, written as entries arrive. A full block ends at the next key boundary.
/// 3. Any partitions, and then the filter, the index, the range deletions and the properties.
/// 4. The footer.
///
/// The file is synced once, at the end. Its name is not durable until the caller syncs the directory.
final class SSTableBuilder {
    struct Settings {
        var number: UInt64
        var uid: UInt64
        var createdMilliseconds: UInt64
        var blockBytes: Int
        var restartInterval: Int
        var codec: BlockCodec
        var level: Int
        var reason: SSTableReason
        var job: UInt64
        var expiry: RowExpiry?
        /// A value file has no filter, because it is asked only for records that it has.
        var isValueFile = false
        /// An index and a filter that together need more than this are cut into partitions.
        var wholeIndexBytesMax = Int.max
        var partitionBytes = 8 << 10
    }

    /// The size at which the current data block ends.
    var blockBytes: Int

    private let settings: Settings
    private let output: OutputFile
    private let compressor: Compressor
    private let pipeline: BlockPipeline?
    private let data: BlockBuilder
    private let index: IndexBuilder
    private let firstKey = GrowBuffer(capacity: 256)
    private let scratch = GrowBuffer(capacity: 256)
    private var trial = LevelTrial()
    private var compression = CompressionProfile()
    private var ranges: [RangeTombstone] = []
    private var expiries = ExpiryIndexBuilder()
    /// The number of the data block that is being filled.
    private var dataBlock = 0
    private var blockCount: UInt32 = 0
    private var dataBytes: UInt64 = 0
    private var entryCount: UInt64 = 0
    private var tombstoneCount: UInt64 = 0
    private var rawKeyBytes: UInt64 = 0
    private var rawValueBytes: UInt64 = 0
    private var separatedBytes: UInt64 = 0
    private var longValueBytes = 0
    private var sequenceMin = UInt64.max
    private var sequenceMax: UInt64 = 0

    /// Starts a table.
    ///
    /// Idle threads in the `helpers` pool compress its blocks in parallel.
    init(
        _ file: any File,
        _ settings: Settings,
        _ compressor: Compressor,
        helpers: (any WorkerPool)? = nil
    ) throws(StorageError) {
        self.settings = settings
        self.compressor = compressor
        // Helper threads are used only with a fixed zstd level. `zstdByTrial` chooses its level from the blocks, and so
        // must process them sequentially.
        if case .zstd = settings.codec, let helpers {
            pipeline = BlockPipeline(settings.codec, compressor, helpers: helpers)
        } else {
            pipeline = nil
        }
        output = OutputFile(file)
        data = BlockBuilder(restartInterval: settings.restartInterval, capacity: settings.blockBytes * 2)
        index = IndexBuilder(hasFilter: !settings.isValueFile)
        blockBytes = settings.blockBytes
        try output.append(header(version: SSTableFormat.version))
    }

    var number: UInt64 { settings.number }

    /// The approximate file size so far, without the blocks that are queued for compression.
    var estimatedSize: UInt64 { output.offset + UInt64(data.rawSize) }

    var isEmpty: Bool { entryCount == 0 && ranges.isEmpty }

    /// Appends an entry.
    ///
    /// The entries of one key must be added consecutively, newest first.
    @inline(__always)
    func add(_ key: ByteView, _ tag: UInt64, _ value: ByteView) throws(StorageError) {
        let last = data.last
        let shared = entryCount == 0 ? 0 : sharedPrefix(last, key)
        if entryCount == 0 || shared != key.count || shared != last.count {
            precondition(
                entryCount == 0 || compareBytes(last, key) < 0,
                "table entries out of order in table \(settings.number)"
            )
            if data.rawSize >= blockBytes, !data.isEmpty { try finishDataBlock(before: key) }
            index.add(key: key)
            if entryCount == 0 { firstKey.append(key) }
        }
        data.add(key, tag, value, shared: shared)
        if let moment = settings.expiry?.moment(key, tag, value), moment != 0 { expiries.add(moment, block: dataBlock) }
        entryCount &+= 1
        if EntryTag.kind(tag) != WriteKind.put { countOther(tag, value) }
        rawKeyBytes &+= UInt64(key.count)
        rawValueBytes &+= UInt64(value.count)
        if value.count >= SSTableMetadata.longValueBytesMin { longValueBytes = max(longValueBytes, value.count) }
        let sequence = EntryTag.sequence(tag)
        if sequence < sequenceMin { sequenceMin = sequence }
        if sequence > sequenceMax { sequenceMax = sequence }
    }

    /// Counts a deletion or a reference.
    @inline(never)
    private func countOther(_ tag: UInt64, _ value: ByteView) {
        guard EntryTag.isSeparated(tag) else {
            tombstoneCount &+= 1
            return
        }
        let length = ValueReference.valueLength(tag, value)
        separatedBytes &+= UInt64(length)
        if length >= SSTableMetadata.longValueBytesMin { longValueBytes = max(longValueBytes, length) }
    }

    /// Adds a range deletion; this may be called at any time before `finish()`.
    func addRange(_ tombstone: RangeTombstone) {
        ranges.append(tombstone)
        sequenceMin = min(sequenceMin, tombstone.sequence)
        sequenceMax = max(sequenceMax, tombstone.sequence)
    }

    /// Writes what is left and returns after the file's bytes are on stable storage.
    func finish() throws(StorageError) -> SSTableMetadata {
        precondition(!isEmpty, "table \(settings.number) without entries")
        let lastKey = data.last.array
        if !data.isEmpty { try finishDataBlock(before: nil) }
        while let piece = pipeline?.next(isLast: true) { try write(piece) }
        dataBytes = output.offset - UInt64(SSTableFormat.headerSize)

        let written = try index.finish(
            wholeBytesMax: settings.wholeIndexBytesMax,
            partitionBytes: settings.partitionBytes
        ) { (type, raw) throws(StorageError) in
            // Filters do not shrink, and partitions are read often.
            try writeBlock(type, raw, type == SSTableFormat.BlockType.index ? settings.codec : .none)
        }
        let rangesHandle = ranges.isEmpty ? nil : try writeRanges()
        var metadata = makeMetadata(lastKey: lastKey)
        if separatedBytes > 0 || !written.partitions.isEmpty {
            metadata.version = SSTableFormat.extendedVersion
            try output.replaceStart(with: header(version: metadata.version))
        }
        let expiryIndex = expiries.finish()
        let meta = try writeMeta(metadata, rangesHandle, expiryIndex: expiryIndex.bytes, partitions: written.partitions)
        try writeFooter(meta: meta, index: written.index, filter: written.filter, version: metadata.version)
        try output.synchronize()
        var result = metadata
        result.size = output.offset
        (result.longValueBytes, result.indexBytes) = (longValueBytes, written.pinnedBytes)
        (result.isValueFile, result.compression) = (settings.isValueFile, compression)
        result.valueBytes = settings.isValueFile ? rawValueBytes : separatedBytes
        if settings.expiry != nil { result.expirySteps = expiryIndex.steps }
        return result
    }

    private func makeMetadata(lastKey: [UInt8]) -> SSTableMetadata {
        var smallest = firstKey.view.array
        var largest = lastKey
        var isExclusive = false
        for (position, range) in ranges.enumerated() {
            if (entryCount == 0 && position == 0) || compareKeys(range.start, smallest) < 0 { smallest = range.start }
            if (entryCount == 0 && position == 0) || compareKeys(range.end, largest) > 0 {
                largest = range.end
                isExclusive = true
            }
        }
        return SSTableMetadata(
            number: settings.number,
            uid: settings.uid,
            size: 0,
            smallest: smallest,
            largest: largest,
            largestIsExclusive: isExclusive,
            sequenceMin: sequenceMin,
            sequenceMax: sequenceMax,
            entryCount: entryCount,
            tombstoneCount: tombstoneCount,
            rangeCount: UInt64(ranges.count)
        )
    }

    private func header(version: UInt16) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: SSTableFormat.headerMagic)
        bytes.append(littleEndian: version)
        bytes.append(littleEndian: UInt16(0))
        bytes.append(littleEndian: UInt32(0))
        bytes.append(littleEndian: settings.uid)
        bytes.append(littleEndian: settings.createdMilliseconds)
        bytes.store(littleEndian: SSTableChecksum.ofHeader(bytes), at: 12)
        return bytes
    }

    private func finishDataBlock(before next: ByteView?) throws(StorageError) {
        let raw = data.finish()
        index.endBlock()
        scratch.removeAll()
        KeySeparator.append(between: data.last, next, to: scratch)
        if let pipeline {
            pipeline.add(raw, separator: scratch.view)
            if let piece = pipeline.next() { try write(piece) }
        } else {
            let codec = settings.codec == .zstdByTrial ? trial.codec(for: raw, compressor) : settings.codec
            try writeData(raw, compressed: compressor.compress(raw, codec), separator: scratch.view)
        }
        data.reset()
        dataBlock += 1
    }

    private func write(_ piece: BlockPipeline.Piece) throws(StorageError) {
        try piece.visit { (raw, compressed, separator) throws(StorageError) in
            try writeData(raw, compressed: compressed, separator: separator)
        }
        pipeline?.reuse(piece)
    }

    private func writeData(_ raw: ByteView, compressed: ByteView?, separator: ByteView) throws(StorageError) {
        if settings.isValueFile { compression.add(rawBytes: raw.count, storedBytes: (compressed ?? raw).count) }
        index.add(separator: separator, try writeBlock(SSTableFormat.BlockType.data, raw, compressed: compressed))
    }

    private func writeRanges() throws(StorageError) -> BlockHandle {
        var bytes: [UInt8] = []
        for range in ranges {
            bytes.append(lengthPrefixed: range.start)
            bytes.append(lengthPrefixed: range.end)
            bytes.append(varint: range.sequence)
        }
        scratch.removeAll()
        bytes.withView { scratch.append($0) }
        return try writeBlock(SSTableFormat.BlockType.ranges, scratch.view, settings.codec)
    }

    private func writeMeta(
        _ metadata: SSTableMetadata,
        _ ranges: BlockHandle?,
        expiryIndex: [UInt8],
        partitions: [UInt8]
    ) throws(StorageError) -> BlockHandle {
        typealias Property = SSTableFormat.Property
        var bytes: [UInt8] = []
        TagLength.append(Property.entryCount, entryCount, to: &bytes)
        TagLength.append(Property.keyCount, UInt64(index.keyCount), to: &bytes)
        TagLength.append(Property.tombstoneCount, tombstoneCount, to: &bytes)
        TagLength.append(Property.rawKeyBytes, rawKeyBytes, to: &bytes)
        TagLength.append(Property.rawValueBytes, rawValueBytes, to: &bytes)
        TagLength.append(Property.dataBytes, dataBytes, to: &bytes)
        TagLength.append(Property.sequenceMin, metadata.sequenceMin, to: &bytes)
        TagLength.append(Property.sequenceMax, metadata.sequenceMax, to: &bytes)
        TagLength.append(Property.level, UInt64(settings.level), to: &bytes)
        TagLength.append(Property.reason, settings.reason.rawValue, to: &bytes)
        TagLength.append(Property.job, settings.job, to: &bytes)
        TagLength.append(Property.codecLevel, settings.codec.storedLevel, to: &bytes)
        TagLength.append(Property.engineVersion, UInt64(metadata.version), to: &bytes)
        TagLength.append(Property.smallest, metadata.smallest, to: &bytes)
        TagLength.append(Property.largest, metadata.largest, to: &bytes)
        TagLength.append(Property.largestIsExclusive, metadata.largestIsExclusive ? 1 : 0, to: &bytes)
        if !expiryIndex.isEmpty { TagLength.append(Property.expiryIndex, expiryIndex, to: &bytes) }
        if separatedBytes > 0 { TagLength.append(Property.separatedBytes, separatedBytes, to: &bytes) }
        if !partitions.isEmpty { TagLength.append(Property.partitions, partitions, to: &bytes) }
        if let ranges {
            TagLength.append(Property.rangesOffset, ranges.offset, to: &bytes)
            TagLength.append(Property.rangesLength, UInt64(ranges.length), to: &bytes)
            TagLength.append(Property.rangeCount, metadata.rangeCount, to: &bytes)
        }
        scratch.removeAll()
        bytes.withView { scratch.append($0) }
        return try writeBlock(SSTableFormat.BlockType.meta, scratch.view, .none)
    }

    private func writeBlock(_ type: UInt8, _ raw: ByteView, _ codec: BlockCodec) throws(StorageError) -> BlockHandle {
        try writeBlock(type, raw, compressed: compressor.compress(raw, codec))
    }

    private func writeBlock(
        _ type: UInt8,
        _ raw: ByteView,
        compressed: ByteView?
    ) throws(StorageError) -> BlockHandle {
        let payload = compressed ?? raw
        let offset = output.offset
        try withUnsafeTemporaryAllocation(byteCount: SSTableFormat.blockHeaderSize, alignment: 8) {
            (header) throws(StorageError) in
            header.storeBytes(of: type, toByteOffset: 0, as: UInt8.self)
            header.storeBytes(
                of: compressed == nil ? SSTableFormat.Codec.raw : SSTableFormat.Codec.zstd,
                toByteOffset: 1,
                as: UInt8.self
            )
            header.storeBytes(of: 0, toByteOffset: 2, as: UInt16.self)
            header.storeBytes(of: UInt32(payload.count).littleEndian, toByteOffset: 4, as: UInt32.self)
            header.storeBytes(of: UInt32(raw.count).littleEndian, toByteOffset: 8, as: UInt32.self)
            let head = ByteView(UnsafeRawBufferPointer(header))
            let crc = SSTableChecksum.ofBlock(uid: settings.uid, offset: offset, header: head, payload: payload)
            header.storeBytes(of: crc.littleEndian, toByteOffset: 12, as: UInt32.self)
            try output.append(head)
        }
        try output.append(payload)
        blockCount += 1
        return BlockHandle(offset: offset, length: UInt32(SSTableFormat.blockHeaderSize + payload.count))
    }

    private func writeFooter(
        meta: BlockHandle,
        index: BlockHandle,
        filter: BlockHandle,
        version: UInt16
    ) throws(StorageError) {
        var bytes: [UInt8] = []
        for handle in [meta, index, filter] {
            bytes.append(littleEndian: handle.offset)
            bytes.append(littleEndian: handle.length)
        }
        bytes.append(littleEndian: settings.uid)
        bytes.append(littleEndian: UInt32(version))
        bytes.append(littleEndian: blockCount)
        bytes.append(littleEndian: UInt32(0))
        bytes.append(littleEndian: SSTableFormat.footerMagic)
        bytes.store(littleEndian: SSTableChecksum.ofFooter(bytes), at: 52)
        try output.append(bytes)
    }
}

extension BlockHandle {
    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(varint: offset)
        bytes.append(varint: UInt64(length))
        return bytes
    }

    /// Decodes a handle from an index entry's value; nil if the value is malformed.
    init?(_ bytes: ByteView) {
        var position = 0
        let offset = readVarint(bytes.base, &position, bytes.count)
        let length = readVarint(bytes.base, &position, bytes.count)
        guard position == bytes.count, length >= UInt64(SSTableFormat.blockHeaderSize), length <= UInt64(UInt32.max)
        else {
            return nil
        }
        self.init(offset: offset, length: UInt32(length))
    }
}

/// Computes a table's checksums.
///
/// They cover the file's uid and each block's offset, which detects misdirected writes and stale blocks of other files.
enum SSTableChecksum {
    static func ofBlock(uid: UInt64, offset: UInt64, header: ByteView, payload: ByteView) -> UInt32 {
        let seed = CRC32C.checksum(of: offset, seed: CRC32C.checksum(of: uid))
        let head = CRC32C.checksum(ByteView(header.base, 12).buffer, seed: seed)
        return CRC32C.checksum(payload.buffer, seed: head)
    }

    /// The checksum of a block as it is stored, with its header.
    static func ofBlock(uid: UInt64, offset: UInt64, stored: [UInt8]) -> UInt32 {
        stored.withView { bytes in
            let payload = ByteView(
                bytes.base + SSTableFormat.blockHeaderSize,
                bytes.count - SSTableFormat.blockHeaderSize
            )
            return ofBlock(uid: uid, offset: offset, header: bytes, payload: payload)
        }
    }

    /// The header's checksum, which covers everything except the checksum field at bytes 12 ..< 16.
    static func ofHeader(_ bytes: [UInt8]) -> UInt32 {
        CRC32C.checksum(Array(bytes[16...]), seed: CRC32C.checksum(Array(bytes[..<12])))
    }

    /// The footer's checksum, which covers everything except the checksum field at bytes 52 ..< 56.
    static func ofFooter(_ bytes: [UInt8]) -> UInt32 {
        CRC32C.checksum(Array(bytes[56...]), seed: CRC32C.checksum(Array(bytes[..<52])))
    }
}

/// Computes the short keys that separate adjacent data blocks in a table's index.
enum KeySeparator {
    /// Appends a short key `s` with `last <= s < next`, or `last` itself if `next` is nil.
    static func append(between last: ByteView, _ next: ByteView?, to buffer: GrowBuffer) {
        guard let next else { return buffer.append(last) }
        let common = sharedPrefix(last, next)
        if common < last.count, common < next.count {
            let low = last.base.load(fromByteOffset: common, as: UInt8.self)
            let high = next.base.load(fromByteOffset: common, as: UInt8.self)
            if low + 1 < high {
                buffer.append(ByteView(last.base, common))
                buffer.append(littleEndian: low + 1)
                return
            }
            if next.count > common + 1, common + 1 < last.count {
                return buffer.append(ByteView(next.base, common + 1))
            }
        }
        buffer.append(last)
    }
}

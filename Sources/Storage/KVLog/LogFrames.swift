import KVBase

/// Frames records into chunks, in a reusable buffer that is written with one call.
///
/// To add a record, call `begin(count)`, then `put` for each piece, then `end`. Each byte is copied once, and
/// checksummed while it is still in the CPU cache.
///
/// SAFETY: every copy is bounded by `chunkLeft`, and `openChunk` reserves the whole chunk before it is filled.
final class LogFrames {
    /// The number of buffered bytes.
    private(set) var count = 0
    private var base: UnsafeMutableRawPointer
    private var capacity: Int
    /// The offset of the next byte within its file block.
    private var blockOffset: Int

    private var number: UInt32 = 0
    private var synced: UInt64 = 0
    private var recordLeft = 0
    private var isFirst = true
    private var isOpen = false
    private var chunkStart = 0
    private var chunkLeft = 0

    /// If a long record made the buffer grow, it shrinks back to this size afterwards.
    private static let capacityKept = 1 << 20

    init(fileOffset: UInt64) {
        capacity = 64 * 1024
        base = .allocate(byteCount: capacity, alignment: 16)
        blockOffset = Int(fileOffset % UInt64(LogFormat.blockBytes))
    }

    deinit { base.deallocate() }

    var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: base, count: count) }

    /// Empties the buffer after it has been written.
    func removeAll() {
        precondition(!isOpen, "a record is under way")
        count = 0
        guard capacity > Self.capacityKept else { return }
        base.deallocate()
        capacity = Self.capacityKept
        base = .allocate(byteCount: capacity, alignment: 16)
    }

    /// Discards the frames and resets the block offset, ready for a new file.
    func restart() {
        removeAll()
        blockOffset = 0
    }

    /// Advances past `count` bytes that are already in the file.
    func skip(_ count: Int) {
        precondition(self.count == 0, "bytes wait")
        blockOffset = (blockOffset + count) % LogFormat.blockBytes
    }

    /// Begins a record of `count` bytes.
    func begin(_ count: Int, number: UInt32, synced: UInt64) {
        precondition(!isOpen, "a record is under way")
        self.number = number
        self.synced = synced
        recordLeft = count
        isFirst = true
        isOpen = true
        openChunk()
    }

    func put(_ bytes: UnsafeRawBufferPointer) {
        var rest = bytes
        while !rest.isEmpty {
            if chunkLeft == 0 { openChunk() }
            let part = min(rest.count, chunkLeft)
            UnsafeMutableRawBufferPointer(start: base + count, count: part)
                .copyMemory(from: UnsafeRawBufferPointer(rebasing: rest[..<part]))
            advance(part)
            rest = UnsafeRawBufferPointer(rebasing: rest[part...])
        }
    }

    @inline(__always)
    func put(byte: UInt8) {
        if chunkLeft == 0 { openChunk() }
        base.storeBytes(of: byte, toByteOffset: count, as: UInt8.self)
        advance(1)
    }

    func end() {
        precondition(
            isOpen && recordLeft == 0 && chunkLeft == 0,
            "\(recordLeft + chunkLeft) bytes of the record are missing"
        )
        isOpen = false
    }

    /// Adds an empty chunk, which records the durable position or marks the end of the file.
    func putEmptyChunk(_ position: LogFormat.Position, number: UInt32, synced: UInt64) {
        precondition(!isOpen, "a record is under way")
        self.number = number
        self.synced = synced
        padIfNeeded()
        reserve(LogFormat.chunkHeaderBytes)
        putHeader(position, length: 0)
        sealChunk()
    }

    /// How many bytes `putEmptyChunk` would add now.
    var emptyChunkBytes: Int {
        let left = LogFormat.blockBytes - blockOffset
        return LogFormat.chunkHeaderBytes + (left < LogFormat.chunkHeaderBytes ? left : 0)
    }

    /// Fills the rest of the block with zeros if a chunk header does not fit.
    private func padIfNeeded() {
        let left = LogFormat.blockBytes - blockOffset
        guard left < LogFormat.chunkHeaderBytes else { return }
        reserve(left)
        (base + count).initializeMemory(as: UInt8.self, repeating: 0, count: left)
        count += left
        blockOffset = 0
    }

    private func openChunk() {
        padIfNeeded()
        let room = LogFormat.blockBytes - blockOffset - LogFormat.chunkHeaderBytes
        let length = min(room, recordLeft)
        reserve(LogFormat.chunkHeaderBytes + length)
        let isLast = length == recordLeft
        let position: LogFormat.Position = isFirst ? (isLast ? .full : .first) : (isLast ? .last : .middle)
        isFirst = false
        chunkLeft = length
        recordLeft -= length
        putHeader(position, length: length)
        // If only the header fits, the chunk is empty and the record continues in the next block.
        if length == 0 { sealChunk() }
    }

    private func putHeader(_ position: LogFormat.Position, length: Int) {
        chunkStart = count
        let header = base + count
        header.storeBytes(of: UInt16(length).littleEndian, toByteOffset: LogFormat.lengthOffset, as: UInt16.self)
        header.storeBytes(of: position.rawValue, toByteOffset: LogFormat.positionOffset, as: UInt8.self)
        header.storeBytes(of: 0, toByteOffset: LogFormat.flagsOffset, as: UInt8.self)
        header.storeBytes(of: number.littleEndian, toByteOffset: LogFormat.numberOffset, as: UInt32.self)
        header.storeBytes(of: synced.littleEndian, toByteOffset: LogFormat.syncedOffset, as: UInt64.self)
        count += LogFormat.chunkHeaderBytes
        blockOffset += LogFormat.chunkHeaderBytes
    }

    @inline(__always)
    private func advance(_ part: Int) {
        count += part
        blockOffset += part
        chunkLeft -= part
        if chunkLeft == 0 { sealChunk() }
    }

    private func sealChunk() {
        let start = chunkStart + LogFormat.lengthOffset
        let checksum = CRC32C.checksum(UnsafeRawBufferPointer(start: base + start, count: count - start))
        base.storeBytes(of: checksum.littleEndian, toByteOffset: chunkStart, as: UInt32.self)
        if blockOffset == LogFormat.blockBytes { blockOffset = 0 }
    }

    private func reserve(_ more: Int) {
        guard count + more > capacity else { return }
        var larger = capacity * 2
        while larger < count + more { larger *= 2 }
        let moved = UnsafeMutableRawPointer.allocate(byteCount: larger, alignment: 16)
        moved.copyMemory(from: base, byteCount: count)
        base.deallocate()
        base = moved
        capacity = larger
    }

    /// The maximum file space that a record of `count` bytes can occupy, at any starting offset.
    static func sizeMax(_ count: Int) -> Int {
        let perBlock = LogFormat.blockBytes - LogFormat.chunkHeaderBytes
        // In the worst case, the record needs one chunk header per full block, plus one each for a partial first and
        // last block. It may also need padding, which is shorter than a header.
        return count + (count / perBlock + 2) * LogFormat.chunkHeaderBytes + LogFormat.chunkHeaderBytes
    }
}

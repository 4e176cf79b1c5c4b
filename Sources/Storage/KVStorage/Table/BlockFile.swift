import KVBase
import KVEnvironment
import KVLog

/// Reads and checks whole blocks of a file.
struct BlockFile {
    let file: any File
    let uid: UInt64
    let size: UInt64
    let scratches: ReadScratchPool

    func read(_ handle: BlockHandle, type: UInt8) throws(StorageError) -> Block {
        let length = Int(handle.length)
        guard contains(handle) else { throw corrupt(handle, "block outside its file of \(size) bytes") }
        let scratch = scratches.take()
        defer { scratches.give(scratch) }
        scratch.stored.removeAll()
        let stored = scratch.stored.appendUninitialized(length)
        try file.readWhole(into: UnsafeMutableRawBufferPointer(start: stored, count: length), at: handle.offset)
        let bytes = ByteView(UnsafeRawPointer(stored), length)
        return try check(bytes, handle, type, scratch)
    }

    /// The size limit for `readIfCached`; decoding a larger block would stall the event loop for too long.
    private static let inlineBytesMax = 64 << 10

    /// Reads a small block from the page cache.
    ///
    /// Returns nil if the block is too large, not cached or damaged. The caller then uses `read`, which reports any
    /// damage.
    func readIfCached(_ handle: BlockHandle, type: UInt8 = SSTableFormat.BlockType.data) -> Block? {
        let length = Int(handle.length)
        guard length <= Self.inlineBytesMax, contains(handle) else { return nil }
        let scratch = scratches.take()
        defer { scratches.give(scratch) }
        scratch.stored.removeAll()
        let stored = scratch.stored.appendUninitialized(length)
        let bytes = ByteView(UnsafeRawPointer(stored), length)
        guard file.readIfCached(into: UnsafeMutableRawBufferPointer(start: stored, count: length), at: handle.offset),
            Self.rawLength(bytes) <= Self.inlineBytesMax
        else { return nil }
        return try? check(bytes, handle, type, scratch)
    }

    private func contains(_ handle: BlockHandle) -> Bool {
        Int(handle.length) >= SSTableFormat.blockHeaderSize && handle.offset >= UInt64(SSTableFormat.headerSize)
            && handle.offset <= size && UInt64(handle.length) <= size - handle.offset
    }

    private static func rawLength(_ stored: ByteView) -> Int {
        Int(UInt32(littleEndian: stored.base.loadUnaligned(fromByteOffset: 8, as: UInt32.self)))
    }

    private func check(
        _ bytes: ByteView,
        _ handle: BlockHandle,
        _ type: UInt8,
        _ scratch: ReadScratch
    )
        throws(StorageError) -> Block
    {
        let payload = ByteView(bytes.base + SSTableFormat.blockHeaderSize, bytes.count - SSTableFormat.blockHeaderSize)
        let expected = UInt32(littleEndian: bytes.base.loadUnaligned(fromByteOffset: 12, as: UInt32.self))
        let found = SSTableChecksum.ofBlock(uid: uid, offset: handle.offset, header: bytes, payload: payload)
        guard expected == found else {
            throw corrupt(
                handle,
                "block checksum \(hexadecimal(UInt64(found))), stored \(hexadecimal(UInt64(expected)))"
            )
        }
        let storedType = bytes.base.load(fromByteOffset: 0, as: UInt8.self)
        let codec = bytes.base.load(fromByteOffset: 1, as: UInt8.self)
        let storedLength = UInt32(littleEndian: bytes.base.loadUnaligned(fromByteOffset: 4, as: UInt32.self))
        let rawLength = Self.rawLength(bytes)
        guard storedType == type, Int(storedLength) == payload.count else {
            throw corrupt(
                handle,
                "block of type \(storedType) and \(storedLength) bytes, type \(type) is expected here"
            )
        }
        return try Block.make(count: rawLength) { (memory) throws(StorageError) in
            switch codec {
            case SSTableFormat.Codec.raw where rawLength == payload.count:
                memory.copyMemory(from: payload.base, byteCount: rawLength)
            case SSTableFormat.Codec.zstd where scratch.decompress(payload, into: memory, count: rawLength):
                break
            default:
                throw corrupt(handle, "block of codec \(codec) does not decompress to \(rawLength) bytes")
            }
        }
    }

    func corrupt(_ handle: BlockHandle, _ what: String) -> StorageError {
        .corruption(file: file.path, offset: handle.offset, length: UInt64(handle.length), what: what)
    }
}

extension File {
    /// Fills `buffer` with the file's bytes, starting at `offset`.
    ///
    /// - Throws: `corruption` if the file ends before the buffer is full.
    func readWhole(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(StorageError) {
        var done = 0
        do throws(FileError) { try fill(buffer, at: offset, count: &done) } catch { throw .file(error) }
        guard done < buffer.count else { return }
        let what = "the file ends after \(done) of these bytes"
        throw .corruption(file: path, offset: offset, length: UInt64(buffer.count), what: what)
    }
}

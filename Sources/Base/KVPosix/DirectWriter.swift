import Glibc
import KVEnvironment

/// Writes a file with `O_DIRECT`, bypassing the page cache.
///
/// Direct writes must be aligned to `blockBytes` in the file and in memory, so data is copied into an aligned buffer.
/// The buffer keeps the last partial block, which the next append rewrites. This copy is much cheaper than a write
/// through the page cache.
///
/// Guarded by its file's lock.
// SENDABLE: the writer is the only owner of its buffer.
struct DirectWriter: ~Copyable, @unchecked Sendable {
    /// A multiple of every disk's block size.
    static let blockBytes = 4096
    /// The maximum number of bytes to write in one system call.
    private static let pieceBytes = 256 << 10

    /// The value of `O_DIRECT`, which Swift does not import from the C header.
    #if arch(arm64)
    private static let directFlag: Int32 = 0o200000
    #else
    private static let directFlag: Int32 = 0o40000
    #endif

    private let descriptor: Int32
    private let memory: UnsafeMutableRawPointer
    /// The file offset of the buffer's first byte; a multiple of `blockBytes`.
    private var start: UInt64 = 0
    /// How many bytes of the block at `start` are in the buffer.
    private var kept = 0
    private var isLoaded = false

    /// Switches an open file to direct I/O; nil if its file system does not support that.
    init?(_ descriptor: Int32) {
        let flags = fcntl(descriptor, F_GETFL)
        guard flags >= 0, fcntl(descriptor, F_SETFL, flags | Self.directFlag) == 0 else { return nil }
        self.descriptor = descriptor
        memory = .allocate(byteCount: Self.pieceBytes + Self.blockBytes, alignment: Self.blockBytes)
    }

    deinit {
        memory.deallocate()
        let flags = fcntl(descriptor, F_GETFL)
        if flags >= 0 { _ = fcntl(descriptor, F_SETFL, flags & ~Self.directFlag) }
    }

    /// Writes all the bytes; returns 0 on success, otherwise the `errno`.
    mutating func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) -> Int32 {
        if !isLoaded || offset != start + UInt64(kept) {
            let code = load(offset)
            guard code == 0 else { return code }
        }
        var rest = bytes
        while !rest.isEmpty {
            let part = min(rest.count, Self.pieceBytes)
            memory.advanced(by: kept).copyMemory(from: rest.baseAddress ?? UnsafeRawPointer(memory), byteCount: part)
            let end = kept + part
            let padded = (end + Self.blockBytes - 1) & ~(Self.blockBytes - 1)
            memset(memory + end, 0, padded - end)
            let code = writeOut(padded)
            guard code == 0 else {
                // After a failed write, the buffer may no longer match the disk.
                isLoaded = false
                return code
            }
            let whole = end & ~(Self.blockBytes - 1)
            kept = end - whole
            start += UInt64(whole)
            if whole > 0 { memory.copyMemory(from: memory + whole, byteCount: kept) }
            rest = UnsafeRawBufferPointer(rebasing: rest[part...])
        }
        return 0
    }

    /// Reads the file from the preceding block boundary up to `offset` into the buffer.
    private mutating func load(_ offset: UInt64) -> Int32 {
        kept = Int(offset % UInt64(Self.blockBytes))
        start = offset - UInt64(kept)
        isLoaded = true
        guard kept > 0 else { return 0 }
        while true {
            let count = pread(descriptor, memory, Self.blockBytes, off_t(start))
            if count < 0 {
                if errno == EINTR { continue }
                isLoaded = false
                return errno
            }
            // If the file ends before `offset`, fill the gap with zeros.
            if count < kept { memset(memory + count, 0, kept - count) }
            return 0
        }
    }

    private func writeOut(_ count: Int) -> Int32 {
        var done = 0
        while done < count {
            let written = pwrite(descriptor, memory + done, count - done, off_t(start) + off_t(done))
            if written < 0 {
                if errno == EINTR { continue }
                return errno
            }
            // A short write may end inside a block, so resume at the start of that block.
            done += written & ~(Self.blockBytes - 1)
            if written < Self.blockBytes { return EIO }
        }
        return 0
    }
}

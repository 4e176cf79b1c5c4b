import CLibZstd

package enum BlockCodec: Equatable, Sendable {
    case none
    /// zstd at this level (−7 … 19); a block that would shrink by less than 12 % is stored as it is.
    case zstd(level: Int)
    /// Uses zstd level 1 if the space saved justifies the slower reads, and level −1 otherwise.
    ///
    /// `LevelTrial` makes the choice.
    case zstdByTrial

    /// The zstd level; for `zstdByTrial`, the higher of its two levels.
    var level: Int? {
        switch self {
        case .none: nil
        case .zstd(let level): level
        case .zstdByTrial: LevelTrial.denseLevel
        }
    }

    var storedLevel: UInt64 { level.map { UInt64($0 + 100) } ?? 0 }
}

/// A zstd context for writing, used by one table builder after another.
final class Compressor {
    private let context: OpaquePointer?
    private var level: Int?
    private var output = GrowBuffer(capacity: 16 * 1024)

    init() { context = ZSTD_createCCtx() }

    deinit { ZSTD_freeCCtx(context) }

    /// Compresses `raw`, or returns nil if that saves too little; the result is valid until the next call.
    func compress(_ raw: ByteView, _ codec: BlockCodec) -> ByteView? {
        guard let level = codec.level, let context else { return nil }
        if self.level != level {
            ZSTD_CCtx_setParameter(context, ZSTD_c_compressionLevel, Int32(level))
            self.level = level
        }
        output.removeAll()
        let bound = ZSTD_compressBound(raw.count)
        let size = ZSTD_compress2(context, output.appendUninitialized(bound), bound, raw.base, raw.count)
        guard ZSTD_isError(size) == 0, size <= raw.count - raw.count / 8 else { return nil }
        return ByteView(UnsafeRawPointer(output.base), size)
    }
}

/// A zstd decompression context and an input buffer, borrowed from a pool to read one block.
// SENDABLE: the pool lends each instance to one thread at a time.
final class ReadScratch: @unchecked Sendable {
    private let context: OpaquePointer?
    let stored = GrowBuffer(capacity: 16 * 1024)

    init() { context = ZSTD_createDCtx() }

    deinit { ZSTD_freeDCtx(context) }

    /// Decompresses into exactly `count` bytes; returns false if the data is invalid or has another size.
    func decompress(_ bytes: ByteView, into memory: UnsafeMutableRawPointer, count: Int) -> Bool {
        guard let context else { return false }
        let size = ZSTD_decompressDCtx(context, memory, count, bytes.base, bytes.count)
        return ZSTD_isError(size) == 0 && size == count
    }
}

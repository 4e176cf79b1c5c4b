// A HyperLogLog is a string in Redis's own format. docs/formats/collections.md
//
//   "HYLL" · u8 encoding · 3 unused bytes · u64 cached count · registers

enum HyperLogLogFormat {
    enum Encoding: UInt8 {
        /// Six bits for each register, lowest bits first.
        case dense = 0
        /// A series of `SparseRun`.
        case sparse = 1
    }

    static let magic = Array("HYLL".utf8)
    static let encodingOffset = 4
    static let cacheOffset = 8
    static let headerSize = 16
    /// In the header's last byte, this bit says that the cached count is out of date.
    static let staleBit: UInt8 = 0x80

    static let hashSeed: UInt64 = 0xadc8_3b19
    /// The number of low hash bits that select the register.
    static let indexBits = 14
    static let registerCount = 1 << indexBits
    /// The largest value that an element can give a register.
    static let rankMax = 64 - indexBits + 1

    static let denseSize = headerSize + registerCount * 6 / 8
    /// The maximum size in bytes of a sparse value; a larger value is converted to the dense encoding.
    ///
    /// This matches Redis's default for `hll-sparse-max-bytes`.
    static let sparseSizeMax = 3_000
}

/// Neighbouring registers with one value, in the sparse encoding.
///
///     00llllll            up to 64 zeros
///     01llllll llllllll   up to 16,384 zeros
///     1vvvvvll            up to 4 registers with a value of 1 to 32
struct SparseRun {
    static let valueMax: UInt8 = 32
    /// The longest run of a value other than zero.
    static let lengthMax = 4

    var value: UInt8
    var length: Int

    /// Reads the run at `offset`, and moves past it; nil if the bytes end too early.
    @inline(__always)
    static func read(_ bytes: [UInt8], at offset: inout Int) -> SparseRun? {
        guard offset < bytes.count else { return nil }
        let first = bytes[offset]
        offset += 1
        if first >= 0x80 { return SparseRun(value: (first >> 2 & 0x1f) + 1, length: Int(first & 3) + 1) }
        if first < 0x40 { return SparseRun(value: 0, length: Int(first) + 1) }
        guard offset < bytes.count else { return nil }
        offset += 1
        return SparseRun(value: 0, length: (Int(first & 0x3f) << 8 | Int(bytes[offset - 1])) + 1)
    }

    /// The run's encoding, which is empty if the run's length is 0.
    var bytes: [UInt8] {
        if length == 0 { return [] }
        if value > 0 { return [0x80 | (value - 1) << 2 | UInt8(length - 1)] }
        return length <= 64 ? [UInt8(length - 1)] : [0x40 | UInt8((length - 1) >> 8), UInt8((length - 1) & 0xff)]
    }
}

import KVBase

/// Reads the varints and fields of a page.
///
/// This is the innermost loop of every command. It decodes short numbers without a loop, and leaves those of over three bytes to
/// `ByteReader`.
///
/// SAFETY: it holds a view; whoever makes one keeps the bytes alive. Every length is checked before it is used.
struct CellReader {
    let bytes: UnsafeRawBufferPointer
    private(set) var offset: Int

    init(_ bytes: UnsafeRawBufferPointer, at offset: Int = 0) {
        self.bytes = bytes
        self.offset = offset
    }

    var isAtEnd: Bool { offset >= bytes.count }
    /// The bytes that are not read yet.
    var rest: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: bytes[offset...]) }

    /// Eight bytes as a little-endian number.
    @inline(__always)
    mutating func readWord() throws -> UInt64 {
        guard bytes.count &- offset >= 8 else { throw DecodingError.truncated(offset: offset) }
        offset &+= 8
        return UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset &- 8, as: UInt64.self))
    }

    /// A number that is small enough for sums of such numbers not to overflow.
    @inline(__always)
    mutating func readCount() throws -> Int {
        if offset < bytes.count, bytes[offset] < 0x80 {
            offset &+= 1
            return Int(bytes[offset &- 1])
        }
        if offset &+ 1 < bytes.count, bytes[offset &+ 1] < 0x80 {
            offset &+= 2
            return Int(bytes[offset &- 2] & 0x7f) | Int(bytes[offset &- 1]) << 7
        }
        if offset &+ 2 < bytes.count, bytes[offset &+ 2] < 0x80 {
            offset &+= 3
            return Int(bytes[offset &- 3] & 0x7f) | Int(bytes[offset &- 2] & 0x7f) << 7 | Int(bytes[offset &- 1]) << 14
        }
        var reader = ByteReader(bytes, at: offset)
        defer { offset = reader.offset }
        return try reader.readElementCount()
    }

    /// The offsets of a field that has its length before it.
    @inline(__always)
    mutating func readField() throws -> Range<Int> {
        let length = try readCount()
        guard length <= bytes.count &- offset else { throw DecodingError.truncated(offset: offset) }
        offset &+= length
        return offset &- length..<offset
    }

    /// The bytes of a field that has its length before it.
    @inline(__always)
    mutating func readView() throws -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: bytes[try readField()])
    }
}

extension ByteReader {
    /// A count that is small enough for sums of counts not to overflow.
    mutating func readElementCount() throws -> Int {
        let count = try readVarint()
        guard count < 1 << 48 else { throw DecodingError.inconsistent("a count of \(count)") }
        return Int(count)
    }
}

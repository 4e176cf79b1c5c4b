@usableFromInline
package enum DecodingError: Error, Equatable, Sendable {
    /// The input ends in the middle of the field at `offset`.
    case truncated(offset: Int)
    /// A varint at `offset` is longer than ten bytes or outgrows 64 bits.
    case badVarint(offset: Int)
    /// The field at `offset` has an invalid value; `what` names the field and the value.
    case invalid(offset: Int, what: String)
}

/// Decodes the output of the `append` functions of `[UInt8]`.
///
/// Every length is checked, so bad bytes from disk or network never trap.
///
/// Other modules inline its methods only because the type is `@usableFromInline`; `package` alone hides it from the
/// optimizer.
///
/// SAFETY: the reader does not own its memory; the caller keeps the memory alive while reading.
@usableFromInline
package struct ByteReader {
    @usableFromInline package let bytes: UnsafeRawBufferPointer
    /// Where the next read starts; 0 … bytes.count.
    @inlinable package var offset: Int { position }

    @usableFromInline var position: Int

    /// Reads `bytes` from `offset` on.
    /// - Precondition: `0 <= offset <= bytes.count`.
    @inlinable
    package init(_ bytes: UnsafeRawBufferPointer, at offset: Int = 0) {
        precondition(offset >= 0 && offset <= bytes.count, "offset \(offset) outside \(bytes.count) bytes")
        self.init(unchecked: bytes, offset)
    }

    @usableFromInline
    init(unchecked bytes: UnsafeRawBufferPointer, _ offset: Int) {
        self.bytes = bytes
        self.position = offset
    }

    @inlinable package var remaining: Int { bytes.count &- offset }

    @inlinable package var isAtEnd: Bool { offset == bytes.count }

    /// The next byte.
    /// - Throws: `truncated` at the end.
    @inlinable @inline(__always)
    package mutating func readByte() throws(DecodingError) -> UInt8 {
        guard offset < bytes.count else { throw .truncated(offset: offset) }
        defer { position += 1 }
        return bytes[offset]
    }

    /// The next fixed-width little-endian number.
    /// - Throws: `truncated` if fewer bytes are left.
    @inlinable @inline(__always)
    package mutating func readLittleEndian<T: FixedWidthInteger>(_ type: T.Type = T.self) throws(DecodingError) -> T {
        let size = MemoryLayout<T>.size
        guard remaining >= size else { throw .truncated(offset: offset) }
        defer { position += size }
        return T(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: T.self))
    }

    /// The next LEB128 number.
    /// - Throws: `truncated` or `badVarint`.
    @inlinable @inline(__always)
    package mutating func readVarint() throws(DecodingError) -> UInt64 {
        // Most numbers take one byte.
        guard offset < bytes.count, bytes[offset] < 0x80 else { return try readLongVarint() }
        defer { position &+= 1 }
        return UInt64(bytes[offset])
    }

    @usableFromInline @inline(never)
    mutating func readLongVarint() throws(DecodingError) -> UInt64 {
        let start = offset
        var result: UInt64 = 0
        var shift: UInt64 = 0
        while offset < bytes.count {
            let byte = bytes[offset]
            position &+= 1
            if shift == 63 && byte > 1 { throw .badVarint(offset: start) }
            result |= UInt64(byte & 0x7f) &<< shift
            if byte < 0x80 { return result }
            shift &+= 7
            if shift > 63 { throw .badVarint(offset: start) }
        }
        throw .truncated(offset: start)
    }

    /// The next `count` bytes, as a view into the same memory.
    /// - Throws: `truncated` if fewer are left or `count` is negative.
    @inlinable @inline(__always)
    package mutating func readBytes(_ count: Int) throws(DecodingError) -> UnsafeRawBufferPointer {
        guard count >= 0, count <= remaining else { throw .truncated(offset: offset) }
        return take(count)
    }

    /// A varint length and that many bytes, as a view into the same memory.
    /// - Throws: `truncated` or `badVarint`.
    @inlinable @inline(__always)
    package mutating func readLengthPrefixed() throws(DecodingError) -> UnsafeRawBufferPointer {
        let start = offset
        let length = try readVarint()
        guard length <= UInt64(remaining) else { throw .truncated(offset: start) }
        return take(Int(truncatingIfNeeded: length))
    }

    /// SAFETY: the caller has checked that `0 <= count <= remaining`.
    @inlinable @inline(__always)
    mutating func take(_ count: Int) -> UnsafeRawBufferPointer {
        defer { position &+= count }
        return UnsafeRawBufferPointer(start: bytes.baseAddress?.advanced(by: position), count: count)
    }
}

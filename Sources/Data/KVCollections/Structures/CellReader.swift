import KVBase

/// Reads the varints and fields of a page.
///
/// This is the innermost loop of every command, so varints of up to two bytes are decoded inline. `ByteReader`
/// decodes longer varints.
///
/// SAFETY: it holds a view; the caller keeps the bytes alive. Every length is checked before it is used.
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

    /// Reads a varint below 2⁴⁸, so that sums of counts cannot overflow.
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
        let (count, end) = try Self.longCount(in: bytes, at: offset)
        offset = end
        return count
    }

    /// This function is static, so that the caller's reader can stay in registers.
    @inline(never)
    private static func longCount(in bytes: UnsafeRawBufferPointer, at offset: Int) throws -> (count: Int, end: Int) {
        var reader = ByteReader(bytes, at: offset)
        return (try reader.readElementCount(), reader.offset)
    }

    /// Reads a length-prefixed field, and returns its byte range.
    @inline(__always)
    mutating func readField() throws -> Range<Int> {
        let length = try readCount()
        guard length <= bytes.count &- offset else { throw DecodingError.truncated(offset: offset) }
        offset &+= length
        return Range(uncheckedBounds: (offset &- length, offset))
    }

    /// Reads a length-prefixed field, and returns a view of it.
    @inline(__always)
    mutating func readView() throws -> UnsafeRawBufferPointer {
        view(try readField())
    }

    @inline(__always)
    mutating func readCell() throws -> Page.Cell {
        Page.Cell(start: offset, key: try readField(), value: try readField())
    }

    /// The bytes of a field that this reader has read.
    @inline(__always)
    func view(_ field: Range<Int>) -> UnsafeRawBufferPointer {
        // SAFETY: `bytes` holds at least the field's length, so it has an address.
        UnsafeRawBufferPointer(
            start: bytes.baseAddress.unsafelyUnwrapped + field.lowerBound,
            count: field.upperBound &- field.lowerBound
        )
    }

    /// Skips short cells whose keys certainly sort before the search key, but may not skip all such cells.
    ///
    /// Only the first eight bytes are compared. If a cell's key is shorter, the comparison includes the bytes after
    /// that key, which at worst stops the skipping early.
    ///
    /// - Parameters:
    ///   - word: The `leadingWord` of the search key.
    ///   - last: Receives the offset of the last skipped cell.
    /// - Returns: the number of skipped cells.
    @inline(__always)
    mutating func skipCells(below word: UInt64, last: inout Int) -> Int {
        guard let base = bytes.baseAddress else { return 0 }
        let end = bytes.count &- 8
        var count = 0
        func length(at offset: Int) -> Int { Int(base.load(fromByteOffset: offset, as: UInt8.self)) }
        while offset < end {
            let keyLength = length(at: offset)
            guard offset &+ 1 &+ keyLength < end else { break }
            let valueLength = length(at: offset &+ 1 &+ keyLength)
            guard keyLength | valueLength < 0x80 else { break }
            // Adjacent cells usually have the same size. Advancing by a fixed stride lets the CPU run ahead instead of
            // waiting for each length to load.
            let (size, countBefore) = (2 &+ keyLength &+ valueLength, count)
            while offset &+ size < end, length(at: offset) == keyLength,
                length(at: offset &+ 1 &+ keyLength) == valueLength
            {
                guard base.loadUnaligned(fromByteOffset: offset &+ 1, as: UInt64.self).bigEndian < word else {
                    return count
                }
                (last, offset, count) = (offset, offset &+ size, count &+ 1)
            }
            guard count > countBefore else { break }
        }
        return count
    }

    /// Like `skipCells`, but for cells whose sizes vary too often for a fixed stride, such as those of a branch.
    @inline(__always)
    mutating func skipUnevenCells(below word: UInt64, last: inout Int) -> Int {
        guard let base = bytes.baseAddress else { return 0 }
        let end = bytes.count &- 8
        var (start, previous, count) = (offset, last, 0)
        while start < end, base.loadUnaligned(fromByteOffset: start &+ 1, as: UInt64.self).bigEndian < word {
            let keyLength = Int(base.load(fromByteOffset: start, as: UInt8.self))
            let keyEnd = start &+ 1 &+ keyLength
            guard keyEnd < bytes.count else { break }
            let valueLength = Int(base.load(fromByteOffset: keyEnd, as: UInt8.self))
            let next = keyEnd &+ 1 &+ valueLength
            guard keyLength | valueLength < 0x80, next <= bytes.count else { break }
            (previous, start, count) = (start, next, count &+ 1)
        }
        (offset, last) = (start, previous)
        return count
    }
}

extension ByteReader {
    /// Reads a varint below 2⁴⁸, so that sums of counts cannot overflow.
    mutating func readElementCount() throws -> Int {
        let count = try readVarint()
        guard count < 1 << 48 else { throw DecodingError.inconsistent("a count of \(count)") }
        return Int(count)
    }
}

// Encodes little-endian fixed-width numbers and LEB128 varints. All binary formats use these functions.

extension [UInt8] {
    /// Appends bytes with one check of the capacity.
    ///
    /// SAFETY: `fill` receives uninitialized memory, and must write all of it.
    @inlinable @inline(__always)
    package mutating func append(byteCount: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void) {
        guard byteCount > 0 else { return }
        append(addingCapacity: byteCount) { span in
            span.withUnsafeMutableBufferPointer { memory, count in
                fill(UnsafeMutableRawBufferPointer(memory))
                count = byteCount
            }
        }
    }

    @inlinable
    package mutating func append<T: FixedWidthInteger>(littleEndian value: T) {
        append(byteCount: MemoryLayout<T>.size) { memory in
            Swift.withUnsafeBytes(of: value.littleEndian) { memory.copyMemory(from: $0) }
        }
    }

    /// Appends an unsigned LEB128 number: seven bits a byte, low bits first, 1 to 10 bytes.
    @inlinable
    package mutating func append(varint value: UInt64) {
        guard value >= 0x80 else { return append(UInt8(truncatingIfNeeded: value)) }
        append(byteCount: varintSize(value)) { _ = $0.store(varint: value) }
    }

    /// Appends a varint length and then the bytes.
    @inlinable
    package mutating func append(lengthPrefixed bytes: UnsafeRawBufferPointer) {
        append(byteCount: varintSize(UInt64(bytes.count)) + bytes.count) { _ = $0.store(lengthPrefixed: bytes) }
    }

    /// Appends a varint length and then the bytes.
    @inlinable
    package mutating func append(lengthPrefixed bytes: [UInt8]) {
        append(varint: UInt64(bytes.count))
        append(contentsOf: bytes)
    }

    /// Overwrites four bytes at `offset` with a little-endian number.
    /// - Precondition: `offset + 4 <= count`.
    @inlinable
    package mutating func store(littleEndian value: UInt32, at offset: Int) {
        precondition(offset >= 0 && offset + 4 <= count, "offset \(offset) outside \(count) bytes")
        withUnsafeMutableBytes { $0.storeBytes(of: value.littleEndian, toByteOffset: offset, as: UInt32.self) }
    }
}

extension UnsafeMutableRawBufferPointer {
    /// Writes a varint, and returns the offset after it.
    ///
    /// SAFETY: the caller must have checked that `varintSize(value)` bytes fit.
    @inlinable @inline(__always)
    package func store(varint value: UInt64, at start: Int = 0) -> Int {
        var (rest, offset) = (value, start)
        while rest >= 0x80 {
            self[offset] = UInt8(truncatingIfNeeded: rest) | 0x80
            offset &+= 1
            rest >>= 7
        }
        self[offset] = UInt8(truncatingIfNeeded: rest)
        return offset &+ 1
    }

    /// Writes a varint length and then the bytes, and returns the offset after them.
    ///
    /// SAFETY: the caller must have checked that both fit.
    @inlinable @inline(__always)
    package func store(lengthPrefixed bytes: UnsafeRawBufferPointer, at start: Int = 0) -> Int {
        let offset = store(varint: UInt64(truncatingIfNeeded: bytes.count), at: start)
        UnsafeMutableRawBufferPointer(rebasing: self[offset...]).copyMemory(from: bytes)
        return offset &+ bytes.count
    }
}

/// How many bytes `value` takes as a varint, 1 to 10.
@inlinable
package func varintSize(_ value: UInt64) -> Int {
    value < 0x80 ? 1 : (70 &- value.leadingZeroBitCount) / 7
}

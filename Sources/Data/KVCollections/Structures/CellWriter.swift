import KVBase

/// Writes the varints and fields of a page into memory of a known size.
///
/// Appending to an array checks its capacity and uniqueness for every piece, which costs more than copying a page.
///
/// SAFETY: it holds a view; the caller keeps the memory alive. Every write is checked against the end.
struct CellWriter {
    private let bytes: UnsafeMutableRawBufferPointer
    private var offset: Int

    init(_ bytes: UnsafeMutableRawBufferPointer, at offset: Int = 0) {
        self.bytes = bytes
        self.offset = offset
    }

    /// An array of exactly `count` bytes, all of which `fill` must write.
    @inline(__always)
    static func make(count: Int, _ fill: (inout CellWriter) -> Void) -> [UInt8] {
        // The initializers that take a count look up the array's metadata on every call.
        var bytes: [UInt8] = []
        bytes.append(byteCount: count) { memory in
            var writer = CellWriter(memory)
            fill(&writer)
            precondition(writer.offset == count, "a part of a page was not written")
        }
        return bytes
    }

    /// Like `make`, but lends the bytes to `use`, so that short ones need no allocation.
    @inline(__always)
    static func lend(
        count: Int,
        _ fill: (inout CellWriter) -> Void,
        to use: (UnsafeRawBufferPointer) throws -> Void
    ) rethrows {
        try withUnsafeTemporaryAllocation(byteCount: count, alignment: 1) { memory in
            var writer = CellWriter(memory)
            fill(&writer)
            precondition(writer.offset == count, "a part of a page was not written")
            try use(UnsafeRawBufferPointer(memory))
        }
    }

    @inline(__always)
    static func size(of number: UInt64) -> Int { (70 - (number | 1).leadingZeroBitCount) / 7 }

    @inline(__always)
    static func size(ofField count: Int) -> Int { size(of: UInt64(count)) + count }

    static func size(ofDecimal number: some FixedWidthInteger) -> Int {
        var (size, rest) = (number < 0 ? 2 : 1, number.magnitude)
        while rest >= 10 { (size, rest) = (size + 1, rest / 10) }
        return size
    }

    /// Writes a number as text.
    mutating func write(decimal number: some FixedWidthInteger) {
        let end = offset + Self.size(ofDecimal: number)
        precondition(end <= bytes.count, "a page is too short")
        var rest = number.magnitude
        for position in (offset..<end).reversed() {
            bytes[position] = UInt8(ascii: "0") + UInt8(rest % 10)
            rest /= 10
        }
        if number < 0 { bytes[offset] = UInt8(ascii: "-") }
        offset = end
    }

    /// Writes a varint.
    @inline(__always)
    mutating func write(_ number: UInt64) {
        precondition(Self.size(of: number) <= bytes.count - offset, "a page is too short")
        offset = bytes.store(varint: number, at: offset)
    }

    @inline(__always)
    mutating func write(_ part: UnsafeRawBufferPointer) {
        precondition(part.count <= bytes.count - offset, "a page is too short")
        UnsafeMutableRawBufferPointer(rebasing: bytes[offset...]).copyMemory(from: part)
        offset &+= part.count
    }

    @inline(__always)
    mutating func write(littleEndian number: UInt64) { withUnsafeBytes(of: number.littleEndian) { write($0) } }

    /// Writes bytes with their length before them.
    @inline(__always)
    mutating func write(field: Bytes) {
        write(UInt64(field.count))
        field.withUnsafeBytes { write($0) }
    }
}

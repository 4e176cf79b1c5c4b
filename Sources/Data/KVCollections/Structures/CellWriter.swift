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
    static func size(of number: UInt64) -> Int { varintSize(number) }

    @inline(__always)
    static func size(ofField count: Int) -> Int { size(of: UInt64(truncatingIfNeeded: count)) &+ count }

    static func size(ofDecimal number: Int) -> Int {
        var (size, rest) = (number < 0 ? 2 : 1, number.magnitude)
        while rest >= 10 { (size, rest) = (size + 1, rest / 10) }
        return size
    }

    /// Writes a number as text.
    mutating func write(decimal number: Int) {
        let end = offset + Self.size(ofDecimal: number)
        precondition(end <= bytes.count, "a page is too short")
        _ = bytes.store(decimal: UInt64(number.magnitude), before: end)
        if number < 0 { bytes[offset] = UInt8(ascii: "-") }
        offset = end
    }

    /// Writes a varint.
    @inline(__always)
    mutating func write(_ number: UInt64) {
        precondition(Self.size(of: number) <= bytes.count &- offset, "a page is too short")
        offset = bytes.store(varint: number, at: offset)
    }

    @inline(__always)
    mutating func write(_ part: UnsafeRawBufferPointer) {
        guard !part.isEmpty else { return }
        precondition(part.count <= bytes.count &- offset, "a page is too short")
        UnsafeMutableRawBufferPointer(rebasing: bytes[offset...]).copyMemory(from: part)
        offset &+= part.count
    }

    @inline(__always)
    mutating func write(littleEndian number: UInt64) { withUnsafeBytes(of: number.littleEndian) { write($0) } }

    /// Writes bytes with their length before them.
    @inline(__always)
    mutating func write(field: BytesView) {
        write(UInt64(truncatingIfNeeded: field.count))
        write(field)
    }
}

extension UnsafeMutableRawBufferPointer {
    /// Writes a number as text that ends at `end`, and returns the offset of its first digit.
    ///
    /// SAFETY: the caller must have checked that the digits fit.
    @inline(__always)
    func store(decimal number: UInt64, before end: Int) -> Int {
        var (rest, start) = (number, end)
        repeat {
            start &-= 1
            self[start] = UInt8(ascii: "0") &+ UInt8(truncatingIfNeeded: rest % 10)
            rest /= 10
        } while rest > 0
        return start
    }
}

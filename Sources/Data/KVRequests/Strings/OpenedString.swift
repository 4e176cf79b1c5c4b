package import KVBase

// The value of a reply with the outcome `opened`. docs/formats/strings.md
//
//   varint start · varint count · key

/// The bytes of a long string that a read has selected, and that `readOn` delivers in parts.
package struct OpenedString: Sendable, Equatable {
    /// The stored key, with which a reader can ask for the rest again if its snapshot is lost.
    package let key: [UInt8]
    package let range: Range<Int>

    package init(key: [UInt8], range: Range<Int>) { (self.key, self.range) = (key, range) }

    package init(_ bytes: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(bytes)
        let (start, count) = (try reader.readVarint(), try reader.readVarint())
        guard start < 1 << 32, (1..<1 << 32).contains(count) else {
            throw .invalid(offset: 0, what: "\(count) bytes of a string, from offset \(start)")
        }
        self.init(key: Array(try reader.readBytes(reader.remaining)), range: Int(start)..<Int(start + count))
    }

    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(varint: UInt64(range.lowerBound))
        bytes.append(varint: UInt64(range.count))
        return bytes + key
    }
}

/// The bytes that GETRANGE selects from a string of `length` bytes; negative offsets count from the end.
package func byteRange(from start: Int64, through end: Int64, length: Int) -> Range<Int> {
    guard start >= 0 || end >= 0 || start <= end else { return 0..<0 }
    // The length is added only to negative offsets, so the sums cannot overflow.
    let count = Int64(length)
    let (first, last) = (max(0, start < 0 ? start + count : start), min(count - 1, max(0, end < 0 ? end + count : end)))
    return first <= last ? Int(first)..<Int(last) + 1 : 0..<0
}

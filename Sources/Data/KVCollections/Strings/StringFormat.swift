package import KVBase
package import KVRequests

// The rows of a string in pages. docs/formats/strings.md
//
//   key row's bytes   u64 id · u8 page shift · varint length · varint stored pages · one bit for each stored map
//   head              as for a collection
//   map               0x03 · u16 slot · u64 id · 0x01 · u64 number     → one bit for each of 1,024 pages that is stored
//   page              0x03 · u16 slot · u64 id · 0x03 · u64 number     → the bytes
//
// Zeros at the end of a row are left out, and so is a row that has only zeros.

/// The row of a key whose string is in pages.
package struct StringHeader: Sendable, Equatable {
    package static let pagesPerMap = 1_024

    package internal(set) var id: UInt64
    package let pageSize: StringPageSize
    package internal(set) var length = 0
    /// The number of pages that are stored.
    package internal(set) var pageCount = 0
    var maps = PresenceMap([])

    init(id: UInt64, pageSize: StringPageSize) { (self.id, self.pageSize) = (id, pageSize) }

    package init(_ row: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(row)
        id = try reader.readLittleEndian()
        let (shift, length, pageCount) = (try reader.readByte(), try reader.readVarint(), try reader.readVarint())
        // A field of BITFIELD may end eight bytes after the highest offset.
        guard let pageSize = StringPageSize(shift: shift), id != 0, length <= Limits.stringBytesMax + 8,
            pageCount <= length >> shift + 1
        else { throw .invalid(offset: 8, what: "the header of a long string") }
        (self.pageSize, self.length, self.pageCount) = (pageSize, Int(length), Int(pageCount))
        maps = PresenceMap(Array(try reader.readBytes(reader.remaining)))
    }

    package init(_ row: KeyRow) throws { self = try row.bytes.withUnsafeBytes { try StringHeader($0) } }

    /// The size of the stored pages, which the default limit counts.
    package var storedBytes: Int { min(length, pageCount * pageSize.bytes) }

    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(24 + maps.bytes.count)
        bytes.append(littleEndian: id)
        bytes.append(pageSize.shift)
        bytes.append(varint: UInt64(length))
        bytes.append(varint: UInt64(pageCount))
        return bytes + maps.bytes
    }
}

/// A set of small numbers, stored as one bit each, lowest bit first.
struct PresenceMap: Sendable, Equatable {
    private(set) var bytes: [UInt8]

    init(_ bytes: [UInt8]) { self.bytes = bytes }

    var isEmpty: Bool { bytes.isEmpty }

    subscript(number: Int) -> Bool {
        get { number / 8 < bytes.count && bytes[number / 8] >> (number % 8) & 1 == 1 }
        set {
            bytes.append(contentsOf: repeatElement(0, count: max(0, number / 8 + 1 - bytes.count)))
            let mask: UInt8 = 1 << (number % 8)
            bytes[number / 8] = newValue ? bytes[number / 8] | mask : bytes[number / 8] & ~mask
            while bytes.last == 0 { bytes.removeLast() }
        }
    }

    /// The lowest member that is at least `number`.
    func first(from number: Int) -> Int? {
        var next = number
        while next / 8 < bytes.count {
            let rest = bytes[next / 8] >> (next % 8)
            if rest != 0 { return next + rest.trailingZeroBitCount }
            next = next / 8 * 8 + 8
        }
        return nil
    }
}

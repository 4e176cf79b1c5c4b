import KVBase

// The last bytes of a request with the flag `paged`. docs/formats/strings.md
//
//   u32 limit · u8 counts length · u8 page shift

/// The size of a long string's pages, and the thresholds that follow from it.
///
/// Replicas must agree on the first two thresholds, so those are part of the format.
package struct StringPageSize: Sendable, Equatable {
    package static var standard: StringPageSize { StringPageSize(checked: 13) }

    /// The binary logarithm of the size.
    package let shift: UInt8

    /// Returns nil unless the size is between 16 bytes and 32 KiB.
    package init?(shift: UInt8) {
        guard (4...15).contains(shift) else { return nil }
        self.shift = shift
    }

    private init(checked shift: UInt8) { self.shift = shift }

    package var bytes: Int { 1 << Int(shift) }
    /// A string that is changed in part moves into pages once it is longer than this.
    package var editedInRowBytesMax: Int { 2 * bytes }
    /// A string that is written whole stays in its key's row up to this length, where GET is fastest.
    package var wholeInRowBytesMax: Int { 128 * bytes }
    /// A longer string is uploaded and read in parts.
    package var wholeTransferBytesMax: Int { 512 * bytes }
    /// Each part is a log entry, behind which heartbeats and other writes wait.
    package var uploadPartBytes: Int { 32 * bytes }
    package var downloadPartBytes: Int { 64 * bytes }
}

/// How a write may store a string.
///
/// The rules are logged with the write, so that replicas with different settings reach the same result.
package struct StringRules: Sendable, Equatable {
    static var byteCount: Int { 6 }

    /// The rules for a write that has none, but finds a string that is already in pages.
    package static var widest: StringRules { StringRules(bytesMax: Limits.stringBytesMax) }

    private let limit: UInt32
    /// Whether the limit applies to the length; otherwise it applies to the stored pages, and zeros are free.
    package let countsLength: Bool
    package let pageSize: StringPageSize

    package init(
        bytesMax: Int = Limits.stringBytesDefault,
        countsLength: Bool = false,
        pageSize: StringPageSize = .standard
    ) {
        precondition((1...Limits.stringBytesMax).contains(bytesMax), "a string limit of \(bytesMax) bytes")
        (limit, self.countsLength, self.pageSize) = (UInt32(bytesMax), countsLength, pageSize)
    }

    package var bytesMax: Int { Int(limit) }
    package var lengthMax: Int { countsLength ? bytesMax : Limits.stringBytesMax }

    /// Decodes the rules at the end of a request.
    init(endOf request: UnsafeRawBufferPointer) throws(DecodingError) {
        let start = request.count - Self.byteCount
        guard start >= RequestHeader.byteCount else { throw .truncated(offset: request.count) }
        var reader = ByteReader(UnsafeRawBufferPointer(rebasing: request[start...]))
        let (limit, counts): (UInt32, UInt8) = (try reader.readLittleEndian(), try reader.readByte())
        guard let pageSize = StringPageSize(shift: try reader.readByte()), counts <= 1,
            (1...Limits.stringBytesMax).contains(Int(limit))
        else { throw .invalid(offset: start, what: "the rules for a string") }
        (self.limit, countsLength, self.pageSize) = (limit, counts == 1, pageSize)
    }

    func append(to bytes: inout [UInt8]) {
        bytes.append(littleEndian: limit)
        bytes.append(countsLength ? 1 : 0)
        bytes.append(pageSize.shift)
    }
}

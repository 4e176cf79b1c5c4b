import KVBase

//   list of row keys · list of requests · list of: lower row key · upper row key · varint bytes

/// The rows that a round needs from one shard.
package struct RowQuery: Sendable, Equatable {
    /// The first rows of a range; for users' keys, only their headers.
    struct Stretch: Sendable, Equatable {
        var lower: [UInt8]
        var upper: [UInt8]
        var bytesMax: Int
    }

    var rowKeys: [[UInt8]] = []
    /// Commands that missed a page.
    ///
    /// The leader tries them and returns every row that they read. Otherwise each page could cost a pass.
    var requests: [[UInt8]] = []
    var stretches: [Stretch] = []

    package init() {}

    var isEmpty: Bool { rowKeys.isEmpty && requests.isEmpty && stretches.isEmpty }

    init(_ reader: inout ByteReader) throws(DecodingError) {
        rowKeys = try reader.readList { reader throws(DecodingError) in try reader.readCopy() }
        requests = try reader.readList { reader throws(DecodingError) in try reader.readCopy() }
        stretches = try reader.readList { reader throws(DecodingError) in
            Stretch(
                lower: try reader.readCopy(),
                upper: try reader.readCopy(),
                bytesMax: Int(try reader.readVarint32())
            )
        }
    }

    func append(to bytes: inout [UInt8]) {
        bytes.append(list: rowKeys) { $1.append(lengthPrefixed: $0) }
        bytes.append(list: requests) { $1.append(lengthPrefixed: $0) }
        bytes.append(list: stretches) { stretch, bytes in
            bytes.append(lengthPrefixed: stretch.lower)
            bytes.append(lengthPrefixed: stretch.upper)
            bytes.append(varint: UInt64(stretch.bytesMax))
        }
    }
}

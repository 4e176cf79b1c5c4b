import KVBase

//   list of row keys · list of requests · list of: lower row key · upper row key · varint bytes ·
//   if there are requests: u64 secret · varint revisions taken

/// The rows that a round needs from one shard.
package struct RowQuery: Sendable, Equatable {
    /// A request for the first rows of a range, up to `bytesMax`; for user keys, only the row headers are returned.
    struct Stretch: Sendable, Equatable {
        var lower: [UInt8]
        var upper: [UInt8]
        var bytesMax: Int
    }

    /// The inputs of random choices, such as those of SPOP.
    struct Chance: Sendable, Equatable {
        var secret: UInt64 = 0
        /// How many revision numbers the round had used in the shard before the first of the `requests`.
        var revisionsTaken: UInt64 = 0
    }

    var rowKeys: [[UInt8]] = []
    /// Commands that missed a page.
    ///
    /// The leader tries them and returns every row that they read. Otherwise each page could cost a pass.
    var requests: [[UInt8]] = []
    var chance = Chance()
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
        guard !requests.isEmpty else { return }
        chance = Chance(secret: try reader.readLittleEndian(), revisionsTaken: try reader.readVarint())
    }

    func append(to bytes: inout [UInt8]) {
        bytes.append(list: rowKeys) { $0.append(lengthPrefixed: $1) }
        bytes.append(list: requests) { $0.append(lengthPrefixed: $1) }
        bytes.append(list: stretches) { bytes, stretch in
            bytes.append(lengthPrefixed: stretch.lower)
            bytes.append(lengthPrefixed: stretch.upper)
            bytes.append(varint: UInt64(stretch.bytesMax))
        }
        guard !requests.isEmpty else { return }
        bytes.append(littleEndian: chance.secret)
        bytes.append(varint: chance.revisionsTaken)
    }
}

/// A command that missed a page and uses only one shard, so that the shard's leader can try it.
///
/// SAFETY: `bytes` is a view that is valid during the call that passes it.
struct MissedCommand {
    let bytes: UnsafeRawBufferPointer
    let chance: RowQuery.Chance

    init(_ bytes: UnsafeRawBufferPointer, on overlay: ShardStateMachine<some RowStore>) {
        self.bytes = bytes
        chance = .init(
            secret: overlay.mark.chainedHash,
            revisionsTaken: overlay.entry.mark.revision - overlay.mark.revision
        )
    }
}

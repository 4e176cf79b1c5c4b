package import KVBase

// A shard map as group 0 stores and sends it. docs/formats/controller.md
//
//   varint shard count · per shard: varint group · varint epoch
//
// The splits have a row of their own, so that an older release can still read the feature level, and name it.

package enum ShardMapFormat {
    package static let shardsMax = ShardRanges.countMax
}

extension ShardMap {
    package func encode(into bytes: inout [UInt8]) {
        bytes.append(list: owners) { $0.append(fields: $1.group, $1.epoch) }
    }

    /// Reads a map and advances the reader past it.
    ///
    /// - Throws: `truncated`, `badVarint` or `invalid`.
    package init(_ reader: inout ByteReader) throws(DecodingError) {
        let start = reader.offset
        let count = try reader.readCount(atMost: ShardMapFormat.shardsMax, "shards")
        var owners: [Owner] = []
        for _ in 0..<count {
            let group = try reader.readGroup()
            owners.append(Owner(group: group, epoch: Epoch(try reader.readVarint())))
        }
        do {
            try self.init(owners: owners)
        } catch {
            throw DecodingError.invalid(offset: start, what: "a shard map: \(error)")
        }
    }
}

extension ByteReader {
    mutating func readGroup() throws(DecodingError) -> GroupID { GroupID(try readVarint(as: UInt32.self, "group")) }

    /// Reads a length-prefixed UTF-8 string of at most `limit` bytes.
    mutating func readText(atMost limit: Int) throws(DecodingError) -> String {
        let start = offset
        let bytes = try readLengthPrefixed()
        guard bytes.count <= limit else { throw .invalid(offset: start, what: "a text of \(bytes.count) bytes") }
        guard let text = String(validating: bytes, as: UTF8.self) else {
            throw .invalid(offset: start, what: "not UTF-8")
        }
        return text
    }
}

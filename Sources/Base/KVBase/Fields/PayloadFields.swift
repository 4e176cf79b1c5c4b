// Encodes and decodes the field types that commands, rows and the payloads of calls share.
// docs/formats/peer-call.md

extension [UInt8] {
    package mutating func append(text: String) { append(lengthPrefixed: Array(text.utf8)) }

    package mutating func append(varints values: UInt64...) {
        for value in values { append(varint: value) }
    }

    package mutating func append(bits first: Bool, _ second: Bool = false, _ third: Bool = false) {
        let values: (UInt8, UInt8, UInt8) = (first ? 1 : 0, second ? 2 : 0, third ? 4 : 0)
        append(values.0 | values.1 | values.2)
    }

    package mutating func append(optional value: UInt64?) {
        append(bits: value != nil)
        if let value { append(varint: value) }
    }

    package mutating func append<Item>(list items: [Item], _ write: (inout [UInt8], Item) -> Void) {
        append(varint: UInt64(items.count))
        for item in items { write(&self, item) }
    }
}

extension ByteReader {
    package mutating func readText() throws(DecodingError) -> String {
        String(decoding: try readLengthPrefixed(), as: UTF8.self)
    }

    /// Reads a byte that must be 0 or 1.
    package mutating func readFlag() throws(DecodingError) -> Bool {
        let byte = try readByte()
        guard byte < 2 else { throw .invalid(offset: offset - 1, what: "flag \(byte)") }
        return byte == 1
    }

    package mutating func readCluster() throws(DecodingError) -> ClusterID {
        ClusterID(high: try readLittleEndian(), low: try readLittleEndian())
    }

    /// Reads a varint element count of at most `limit`.
    package mutating func readCount(atMost limit: Int, _ what: String = "items") throws(DecodingError) -> Int {
        let start = offset
        let count = try readVarint()
        guard count <= UInt64(limit) else { throw .invalid(offset: start, what: "\(count) \(what), over \(limit)") }
        return Int(count)
    }

    /// Reads a byte of flags; higher bits are left for later releases.
    package mutating func readBits() throws(DecodingError) -> (Bool, Bool, Bool) {
        let byte = try readByte()
        return (byte & 1 != 0, byte & 2 != 0, byte & 4 != 0)
    }

    package mutating func readOptional() throws(DecodingError) -> UInt64? { try readBits().0 ? readVarint() : nil }

    /// Reads the length of a list, and checks that at least one byte of input remains for each item.
    package mutating func readListCount() throws(DecodingError) -> Int {
        let count = try readVarint(as: Int.self)
        guard count <= remaining else { throw .truncated(offset: offset) }
        return count
    }

    package mutating func readID<ID: RawRepresentable>() throws(DecodingError) -> ID
    where ID.RawValue: FixedWidthInteger {
        let (start, number) = (offset, try readVarint(as: ID.RawValue.self))
        guard let id = ID(rawValue: number) else { throw .invalid(offset: start, what: "\(ID.self) \(number)") }
        return id
    }

    package mutating func readIDs<ID: RawRepresentable>() throws(DecodingError) -> [ID]
    where ID.RawValue: FixedWidthInteger {
        var ids: [ID] = []
        for _ in 0..<(try readListCount()) { ids.append(try readID()) }
        return ids
    }
}

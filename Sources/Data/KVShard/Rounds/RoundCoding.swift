import KVBase

// Encodes the fields that are common to the formats of the coordinator's rounds. A list is a varint count followed by
// its elements.

extension ByteReader {
    mutating func readList<Element>(
        _ read: (inout ByteReader) throws(DecodingError) -> Element
    ) throws(DecodingError) -> [Element] {
        let count = try readVarint()
        guard count <= remaining else { throw .truncated(offset: offset) }
        var list: [Element] = []
        list.reserveCapacity(min(Int(count), 1_024))
        for _ in 0..<count { list.append(try read(&self)) }
        return list
    }

    mutating func readVarint32() throws(DecodingError) -> UInt32 {
        let (start, number) = (offset, try readVarint())
        guard let narrow = UInt32(exactly: number) else { throw .invalid(offset: start, what: "number \(number)") }
        return narrow
    }

    mutating func readSlots() throws(DecodingError) -> [Slot] {
        try readList { reader throws(DecodingError) in
            let number: UInt16 = try reader.readLittleEndian()
            guard number < Slot.count else { throw .invalid(offset: reader.offset - 2, what: "slot \(number)") }
            return Slot(rawValue: number)
        }
    }

    mutating func readCopy() throws(DecodingError) -> [UInt8] { Array(try readLengthPrefixed()) }
}

extension [UInt8] {
    mutating func append(slots: [Slot]) { append(list: slots) { $0.append(littleEndian: $1.rawValue) } }
}

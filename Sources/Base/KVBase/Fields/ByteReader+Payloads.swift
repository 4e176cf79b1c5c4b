extension ByteReader {
    /// Decodes a payload with `body`, which must read all of it.
    package static func decode<Value>(
        _ payload: [UInt8],
        _ body: (inout ByteReader) throws(DecodingError) -> Value
    ) throws(DecodingError) -> Value {
        try payload.withUnsafeBufferPointer { (buffer) throws(DecodingError) in
            var reader = ByteReader(UnsafeRawBufferPointer(buffer))
            let value = try body(&reader)
            try reader.expectEnd()
            return value
        }
    }

    /// Decodes a payload that consists of one varint.
    package static func decodeVarint<Number: FixedWidthInteger>(_ payload: [UInt8]) throws(DecodingError) -> Number {
        try decode(payload) { reader throws(DecodingError) in try reader.readVarint(as: Number.self) }
    }

    package func expectEnd() throws(DecodingError) {
        guard isAtEnd else { throw .invalid(offset: offset, what: "\(remaining) bytes left over") }
    }

    /// Reads a varint that must fit in `Number`; otherwise the error calls it `what`.
    package mutating func readVarint<Number: FixedWidthInteger>(
        as type: Number.Type,
        _ what: String = "the number"
    ) throws(DecodingError) -> Number {
        let (start, value) = (offset, try readVarint())
        guard let number = Number(exactly: value) else { throw .invalid(offset: start, what: "\(what) \(value)") }
        return number
    }
}

import KVBase

/// Walks through the fields of a protobuf message.
///
/// Frequent requests are read with this type. The generated code would copy each value twice, and could not limit the
/// number of a transaction's parts while it allocates them.
package struct ProtobufReader {
    private enum WireType: UInt64 {
        case varint = 0
        case fixed64 = 1
        case delimited = 2
        case fixed32 = 5
    }

    private var reader: ByteReader
    private var type = WireType.varint
    private var varint: UInt64 = 0
    private var content = UnsafeRawBufferPointer(start: nil, count: 0)

    package init(_ bytes: UnsafeRawBufferPointer) { reader = ByteReader(bytes) }

    /// The position after the current field.
    package var offset: Int { reader.offset }

    private var wrongTag: DecodingError { .invalid(offset: offset, what: "a protobuf field's number or type") }

    /// Moves to the next field, and returns its number.
    package mutating func next() throws -> UInt64? {
        guard !reader.isAtEnd else { return nil }
        let tag = try reader.readVarint()
        guard tag >> 3 != 0, let found = WireType(rawValue: tag & 7) else { throw wrongTag }
        type = found
        switch found {
        case .varint: varint = try reader.readVarint()
        case .delimited: content = try reader.readLengthPrefixed()
        case .fixed32, .fixed64: _ = try reader.readBytes(found == .fixed32 ? 4 : 8)
        }
        return tag >> 3
    }

    /// Moves to the next field with this number; returns false if there is none.
    package mutating func find(_ wanted: UInt64) throws -> Bool {
        while let field = try next() { if field == wanted { return true } }
        return false
    }

    package func number() throws -> Int64 {
        guard type == .varint else { throw wrongTag }
        return Int64(bitPattern: varint)
    }

    package func flag() throws -> Bool { try number() != 0 }

    package func message() throws -> UnsafeRawBufferPointer {
        guard type == .delimited else { throw wrongTag }
        return content
    }

    package func bytes() throws -> [UInt8] { [UInt8](try message()) }

    /// Whether a repeated field, packed or not, has this number.
    package func contains(_ wanted: UInt64) throws -> Bool {
        guard type != .varint else { return varint == wanted }
        var packed = ByteReader(try message())
        while !packed.isAtEnd { if try packed.readVarint() == wanted { return true } }
        return false
    }
}

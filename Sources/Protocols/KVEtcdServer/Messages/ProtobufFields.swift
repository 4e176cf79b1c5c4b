import KVBase

/// Walks through the fields of a protobuf message.
///
/// Frequent requests are read with this type. The generated code would copy each value twice, and could not limit the
/// number of a transaction's parts while it allocates them.
struct ProtobufFields {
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

    init(_ bytes: UnsafeRawBufferPointer) { reader = ByteReader(bytes) }

    /// Moves to the next field, and returns its number.
    mutating func next() throws -> UInt64? {
        guard !reader.isAtEnd else { return nil }
        let tag = try reader.readVarint()
        guard tag >> 3 != 0, let found = WireType(rawValue: tag & 7) else { throw EtcdError.malformed }
        type = found
        switch found {
        case .varint: varint = try reader.readVarint()
        case .delimited: content = try reader.readLengthPrefixed()
        case .fixed32, .fixed64: _ = try reader.readBytes(found == .fixed32 ? 4 : 8)
        }
        return tag >> 3
    }

    func number() throws -> Int64 {
        guard type == .varint else { throw EtcdError.malformed }
        return Int64(bitPattern: varint)
    }

    func flag() throws -> Bool { try number() != 0 }

    func message() throws -> UnsafeRawBufferPointer {
        guard type == .delimited else { throw EtcdError.malformed }
        return content
    }

    func bytes() throws -> [UInt8] { [UInt8](try message()) }

    func choice<Choice: RawRepresentable<UInt8>>(or error: EtcdError) throws -> Choice {
        guard let choice = UInt8(exactly: try number()).flatMap(Choice.init) else { throw error }
        return choice
    }

    /// Whether a repeated field, packed or not, has this number.
    func contains(_ wanted: UInt64) throws -> Bool {
        guard type != .varint else { return varint == wanted }
        var packed = ByteReader(try message())
        while !packed.isAtEnd { if try packed.readVarint() == wanted { return true } }
        return false
    }
}

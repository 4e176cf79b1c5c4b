import KVBase

// The building blocks of this module's formats. A number is the varint of its 64 bits.

extension [UInt8] {
    mutating func append(number: Int64) { append(varint: UInt64(bitPattern: number)) }

    mutating func append(numbers: Int64...) { for number in numbers { append(number: number) } }

    /// Appends one byte, with the first flag as its lowest bit.
    mutating func append(flags: Bool...) { append(flags.reversed().reduce(0) { $0 << 1 | ($1 ? 1 : 0) }) }

    mutating func append(bigEndian value: some FixedWidthInteger) { append(littleEndian: value.byteSwapped) }

    mutating func append(_ keys: EtcdKeyRange) {
        append(lengthPrefixed: keys.key)
        append(lengthPrefixed: keys.end)
    }

    func decoded<Value>(_ read: (inout ByteReader) throws -> Value) throws -> Value {
        try withUnsafeBytes { try $0.decoded(read) }
    }
}

extension UnsafeRawBufferPointer {
    /// Decodes a value that takes all the bytes.
    func decoded<Value>(_ read: (inout ByteReader) throws -> Value) throws -> Value {
        var reader = ByteReader(self)
        let value = try read(&reader)
        guard reader.isAtEnd else { throw reader.invalid("\(reader.remaining) bytes left over") }
        return value
    }
}

extension ByteReader {
    func invalid(_ what: String) -> DecodingError { .invalid(offset: offset, what: what) }

    mutating func readNumber() throws -> Int64 { Int64(bitPattern: try readVarint()) }

    /// Reads a revision, size or counter, which is small enough that sums of them cannot overflow.
    mutating func readCount() throws -> Int64 {
        let count = try readVarint()
        guard count < 1 << 60 else { throw invalid("count \(count)") }
        return Int64(count)
    }

    mutating func readCopy() throws -> [UInt8] { [UInt8](try readLengthPrefixed()) }

    mutating func readKeys() throws -> EtcdKeyRange { EtcdKeyRange(try readCopy(), end: try readCopy()) }

    mutating func readFlags(count: Int) throws -> UInt8 {
        let flags = try readByte()
        guard flags >> count == 0 else { throw invalid("flags \(flags)") }
        return flags
    }

    mutating func readFlag() throws -> Bool { try readFlags(count: 1) == 1 }

    mutating func readCase<Value: RawRepresentable<UInt8>>() throws -> Value {
        let number = try readByte()
        guard let value = Value(rawValue: number) else { throw invalid("\(Value.self) \(number)") }
        return value
    }

    mutating func readList<Item>(_ read: (inout ByteReader) throws -> Item) throws -> [Item] {
        var items: [Item] = []
        for _ in 0..<(try readVarint()) { items.append(try read(&self)) }
        return items
    }
}

/// Wraps bytes for use as a dictionary key; a plain array would be hashed slowly, one byte at a time.
struct HashedBytes: Hashable {
    let bytes: ArraySlice<UInt8>

    func hash(into hasher: inout Hasher) { bytes.withUnsafeBytes { hasher.combine(bytes: $0) } }
}

/// The entries of a block in one of Redis's compact encodings, decoded one at a time.
///
///     ziplist    u32 size · u32 tail · u16 count · repeated: previous size · encoding · bytes · 0xff
///     listpack   u32 size · u16 count · repeated: encoding · bytes · own size · 0xff
///     zipmap     u8 count · repeated: length · field · length · u8 padding · value · padding · 0xff
///     intset     u32 width · u32 count · numbers
struct PackedEntries {
    enum Encoding {
        case ziplist
        case listpack
        case zipmap
        case intset
    }

    private static let endMark: UInt8 = 0xff
    /// In a ziplist or a zipmap, a length byte with this value means that the real length is in the next four bytes.
    private static let longLengthMark: UInt64 = 254

    private let encoding: Encoding
    private var rest: ArraySlice<UInt8>
    /// The input offset of the block's end, for error messages.
    private let offset: UInt64
    /// The entry count from the header; nil if the count was too large to be stored there.
    private var statedCount: UInt64?
    private var count: UInt64 = 0
    private var integerBytes = 0

    init(_ encoding: Encoding, _ block: [UInt8], offset: UInt64) throws(RDBError) {
        (self.encoding, rest, self.offset) = (encoding, block[...], offset)
        switch encoding {
        case .ziplist, .listpack:
            guard try number(bytes: 4) == block.count else { throw damaged("states a wrong size") }
            if encoding == .ziplist { _ = try take(4) }
            let stated = try number(bytes: 2)
            statedCount = stated == 0xffff ? nil : stated
        case .zipmap:
            let stated = try number(bytes: 1)
            statedCount = stated >= Self.longLengthMark ? nil : 2 * stated
        case .intset:
            integerBytes = Int(try number(bytes: 4))
            guard [2, 4, 8].contains(integerBytes) else { throw damaged("has numbers of \(integerBytes) bytes") }
            statedCount = try number(bytes: 4)
        }
    }

    /// The next entry, with numbers as decimal text; nil after the last one.
    mutating func next() throws(RDBError) -> [UInt8]? {
        guard encoding == .intset ? !rest.isEmpty : rest.first != Self.endMark else {
            guard rest.count <= 1 else { throw damaged("continues after its end") }
            guard statedCount ?? count == count else { throw damaged("states a wrong number of entries") }
            return nil
        }
        count += 1
        switch encoding {
        case .ziplist: return try ziplistEntry()
        case .listpack: return try listpackEntry()
        case .intset: return try integer(bytes: integerBytes)
        case .zipmap:
            let length = try shortOrLongLength()
            let padding = count.isMultiple(of: 2) ? try number(bytes: 1) : 0
            let entry = Array(try take(length))
            _ = try take(padding)
            return entry
        }
    }

    private mutating func ziplistEntry() throws(RDBError) -> [UInt8] {
        _ = try shortOrLongLength()
        let first = try number(bytes: 1)
        switch first {
        case 0..<0x40: return Array(try take(first))
        case 0x40..<0x80: return Array(try take((first & 0x3f) << 8 | number(bytes: 1)))
        case 0x80..<0xc0: return Array(try take(number(bytes: 4).byteSwapped >> 32))
        case 0xc0: return try integer(bytes: 2)
        case 0xd0: return try integer(bytes: 4)
        case 0xe0: return try integer(bytes: 8)
        case 0xf0: return try integer(bytes: 3)
        case 0xf1...0xfd: return decimalText(first - 0xf1, bits: 8)
        case 0xfe: return try integer(bytes: 1)
        default: throw damaged("has an entry with the encoding \(first)")
        }
    }

    private mutating func listpackEntry() throws(RDBError) -> [UInt8] {
        let start = rest.startIndex
        let first = try number(bytes: 1)
        let entry: [UInt8]
        switch first {
        case 0..<0x80: entry = decimalText(first, bits: 8)
        case 0x80..<0xc0: entry = Array(try take(first & 0x3f))
        case 0xc0..<0xe0: entry = decimalText(first << 8 | (try number(bytes: 1)), bits: 13)
        case 0xe0..<0xf0: entry = Array(try take((first & 0x0f) << 8 | number(bytes: 1)))
        case 0xf0: entry = Array(try take(number(bytes: 4)))
        case 0xf1...0xf3: entry = try integer(bytes: Int(first - 0xf1) + 2)
        case 0xf4: entry = try integer(bytes: 8)
        default: throw damaged("has an entry with the encoding \(first)")
        }
        let size = rest.startIndex - start
        let isPadded = Self.hasTwoForms(size) && rest.first != 0x7f
        _ = try take(UInt64(Self.widthOfSize(size) + (isPadded ? 1 : 0)))
        return entry
    }

    /// The bytes needed to store a listpack entry's size, at 7 bits per byte.
    static func widthOfSize(_ size: Int) -> Int { (Int.bitWidth - size.leadingZeroBitCount + 6) / 7 }

    /// Whether servers disagree on how to encode this listpack entry size.
    ///
    /// The encoded size starts with a zero byte in Redis 7, but with 0x7f in Redis 8.8 and Valkey 9.1. The RDB version
    /// does not tell the two forms apart, and a server can crash on the form that it does not expect.
    static func hasTwoForms(_ size: Int) -> Bool { size == (1 << 14) - 1 || size == (1 << 21) - 1 }

    private mutating func shortOrLongLength() throws(RDBError) -> UInt64 {
        let length = try number(bytes: 1)
        return length == Self.longLengthMark ? try number(bytes: 4) : length
    }

    private mutating func integer(bytes count: Int) throws(RDBError) -> [UInt8] {
        decimalText(try number(bytes: count), bits: 8 * count)
    }

    private mutating func number(bytes count: Int) throws(RDBError) -> UInt64 {
        try take(UInt64(count)).reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }

    private mutating func take(_ count: UInt64) throws(RDBError) -> ArraySlice<UInt8> {
        guard count <= rest.count else { throw damaged("ends inside an entry") }
        defer { rest = rest.dropFirst(Int(count)) }
        return rest.prefix(Int(count))
    }

    private func damaged(_ what: String) -> RDBError { .damaged("the \(encoding) \(what)", offset: offset) }
}

import KVBase

/// Reads RDB numbers and strings from input that arrives in chunks of any size.
///
/// It allocates memory only for bytes that have arrived, so a corrupt length cannot exhaust memory.
struct RDBInput {
    private let source: () throws -> [UInt8]
    private var piece: [UInt8] = []
    private var position = 0
    /// The length and the checksum of all earlier pieces.
    private var earlierBytes: UInt64 = 0
    private var earlierChecksum = CRC64()
    /// The limit for a key's value if that value is a string.
    let stringValueBytesMax: Int
    /// Set when `readString` skips a string over the limit; the caller clears it.
    var hasSkippedString = false

    init(stringValueBytesMax: Int = RDBFormat.stringBytesMax, _ source: @escaping () throws -> [UInt8]) {
        (self.stringValueBytesMax, self.source) = (stringValueBytesMax, source)
    }

    var offset: UInt64 { earlierBytes + UInt64(position) }

    var unread: ArraySlice<UInt8> { piece[position...] }

    /// The checksum of all bytes before `offset`.
    var checksum: UInt64 {
        var checksum = earlierChecksum
        checksum.add(piece[..<position])
        return checksum.value
    }

    func damaged(_ what: String) -> RDBError { .damaged(what, offset: offset) }

    private mutating func refillIfEmpty() throws(RDBError) {
        guard position == piece.count else { return }
        earlierChecksum.add(piece[...])
        (earlierBytes, piece, position) = (offset, [], 0)
        do { piece = try source() } catch { throw .unreadable(error) }
        guard !piece.isEmpty else { throw .truncated(offset: offset) }
    }

    mutating func readByte() throws(RDBError) -> UInt8 {
        try refillIfEmpty()
        position += 1
        return piece[position - 1]
    }

    mutating func readBytes(_ count: Int) throws(RDBError) -> [UInt8] {
        var bytes: [UInt8] = []
        while bytes.count < count {
            try refillIfEmpty()
            let taken = unread.prefix(count - bytes.count)
            bytes += taken
            position += taken.count
        }
        return bytes
    }

    mutating func skip(_ count: UInt64) throws(RDBError) {
        var left = count
        while left > 0 {
            try refillIfEmpty()
            let taken = min(left, UInt64(unread.count))
            position += Int(taken)
            left -= taken
        }
    }

    mutating func readLittleEndian(bytes count: Int) throws(RDBError) -> UInt64 {
        var number: UInt64 = 0
        for index in 0..<count { number |= UInt64(try readByte()) << (8 * index) }
        return number
    }

    mutating func readLength() throws(RDBError) -> UInt64 { try readLength(after: try readByte()) }

    private mutating func readLength(after first: UInt8) throws(RDBError) -> UInt64 {
        switch first {
        case 0..<0x40: UInt64(first)
        case 0x40..<0x80: UInt64(first & 0x3f) << 8 | UInt64(try readByte())
        case 0x80: try readLittleEndian(bytes: 4).byteSwapped >> 32
        case 0x81: try readLittleEndian(bytes: 8).byteSwapped
        default: throw damaged("a length starts with the byte \(first)")
        }
    }

    mutating func skipLengths(_ count: Int) throws(RDBError) {
        for _ in 0..<count { _ = try readLength() }
    }

    /// Reads the next string.
    ///
    /// If it exceeds the limit, this returns no bytes and sets `hasSkippedString`.
    mutating func readString(skippingOver limit: Int = RDBFormat.elementBytesMax) throws(RDBError) -> [UInt8] {
        if let string = try readString(bytesMax: UInt64(limit)) { return string }
        hasSkippedString = true
        return []
    }

    /// Reads a packed block, whose framing makes it longer than the longest element or stream entry in it.
    mutating func readBlock() throws(RDBError) -> [UInt8] {
        try readString(skippingOver: 4 * RDBFormat.elementBytesMax)
    }

    mutating func skipString() throws(RDBError) { _ = try readString(bytesMax: 0) }

    private mutating func readString(bytesMax: UInt64) throws(RDBError) -> [UInt8]? {
        let first = try readByte()
        if (0xc0...0xc2).contains(first) {
            let width = 1 << Int(first - 0xc0)
            return decimalText(try readLittleEndian(bytes: width), bits: 8 * width)
        }
        let (storedCount, count, isCompressed) = try readStringCounts(after: first)
        guard max(count, storedCount) <= bytesMax else {
            try skip(storedCount)
            return nil
        }
        let stored = try readBytes(Int(storedCount))
        guard isCompressed else { return stored }
        guard let string = LZF.decompress(stored, count: Int(count)) else {
            throw damaged("a compressed string is invalid")
        }
        return string
    }

    /// Reads the sizes of a string that is not encoded as a number.
    mutating func readStringCounts(
        after first: UInt8
    ) throws(RDBError) -> (stored: UInt64, length: UInt64, isCompressed: Bool) {
        let isCompressed = first == 0xc3
        let stored = isCompressed ? try readLength() : try readLength(after: first)
        return (stored, isCompressed ? try readLength() : stored, isCompressed)
    }
}

/// The decimal text of the signed number in the low `bits` of a word.
func decimalText(_ word: UInt64, bits: Int) -> [UInt8] {
    Array(String(Int64(bitPattern: word << (64 - bits)) >> (64 - bits)).utf8)
}

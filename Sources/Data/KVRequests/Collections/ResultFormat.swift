package import KVBase

// The reply to a command on collections: a flat series of tokens, so a long reply can be split between any two.
// Sessions store these bytes. docs/formats/collections.md
//
//   0 null · 1 null array · 2 ok · 3 pair     no fields
//   4 integer                                 zigzag varint
//   5 bytes                                   varint length · bytes
//   6 score                                   8 bytes, IEEE 754
//   7 array · 8 map · 9 set · 10 pairs        varint count
//   11 moment                                 varint milliseconds since 1970
//   12 decimal                                varint length · text
//   13 table                                  varint count
//   14 row                                    no fields

/// One piece of a result.
///
/// SAFETY: `bytes` and `decimal` are views into the encoded result.
package enum ResultToken {
    case null
    case nullArray
    case ok
    /// The start of a pair, which consists of the next two values.
    case pair
    case integer(Int64)
    case bytes(UnsafeRawBufferPointer)
    case score(Double)
    /// The start of an array with the given number of values, which follow as further tokens.
    case array(Int)
    /// The start of a map with the given number of key-value pairs, which follow as further tokens.
    case map(Int)
    case set(Int)
    /// The start of a list with the given number of pairs.
    ///
    /// In RESP2, the pairs are sent as one flat array.
    case pairs(Int)
    /// The start of a table with the given number of rows.
    ///
    /// A table is sent as a map in RESP3, and as an array of arrays in RESP2.
    case table(Int)
    /// A key and its value follow, as one row of a table.
    case row
    /// A time since 1970, which is shifted if the logged time is ahead of real time.
    case moment(milliseconds: UInt64)
    /// A number as text, which RESP3 marks as a double.
    case decimal(UnsafeRawBufferPointer)
}

extension ResultToken {
    package static var nullTag: UInt8 { 0 }
    package static var bytesTag: UInt8 { 5 }
}

extension [UInt8] {
    package mutating func append(token: ResultToken) {
        switch token {
        case .null: append(ResultToken.nullTag)
        case .nullArray: append(1)
        case .ok: append(2)
        case .pair: append(3)
        case .integer(let number): append(tag: 4, UInt64(bitPattern: (number << 1) ^ (number >> 63)))
        case .bytes(let bytes):
            append(ResultToken.bytesTag)
            append(lengthPrefixed: bytes)
        case .score(let score):
            append(6)
            append(littleEndian: score.bitPattern)
        case .array(let count): append(tag: 7, UInt64(count))
        case .map(let count): append(tag: 8, UInt64(count))
        case .set(let count): append(tag: 9, UInt64(count))
        case .pairs(let count): append(tag: 10, UInt64(count))
        case .table(let count): append(tag: 13, UInt64(count))
        case .row: append(14)
        case .moment(let milliseconds): append(tag: 11, milliseconds)
        case .decimal(let text):
            append(12)
            append(lengthPrefixed: text)
        }
    }

    private mutating func append(tag: UInt8, _ number: UInt64) {
        append(tag)
        append(varint: number)
    }
}

extension ByteReader {
    /// The next token of a result.
    @inline(__always)
    package mutating func readToken() throws(DecodingError) -> ResultToken {
        let tag = try readByte()
        switch tag {
        case 0: return .null
        case 1: return .nullArray
        case 2: return .ok
        case 3: return .pair
        case 4:
            let zigzag = try readVarint()
            return .integer(Int64(bitPattern: zigzag >> 1) ^ -Int64(zigzag & 1))
        case 5: return .bytes(try readLengthPrefixed())
        case 6: return .score(Double(bitPattern: try readLittleEndian()))
        case 7: return .array(try readCount())
        case 8: return .map(try readCount())
        case 9: return .set(try readCount())
        case 10: return .pairs(try readCount())
        case 11: return .moment(milliseconds: try readVarint())
        case 12: return .decimal(try readLengthPrefixed())
        case 13: return .table(try readCount())
        case 14: return .row
        default: throw .invalid(offset: offset - 1, what: "result token \(tag)")
        }
    }

    private mutating func readCount() throws(DecodingError) -> Int {
        let count = try readVarint()
        guard count < 1 << 60 else { throw .invalid(offset: offset, what: "a count of \(count)") }
        return Int(count)
    }
}

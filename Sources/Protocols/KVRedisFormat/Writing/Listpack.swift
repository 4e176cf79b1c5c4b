import KVBase

/// Builds a listpack, which `PackedEntries` describes.
struct Listpack {
    /// The size of the tag and length that precede a string of 4 KiB or more.
    private static let longHeadBytes = 5

    private let padsSizes: Bool
    private var body: [UInt8] = []
    private var count = 0

    /// `padsSizes` chooses the longer form for the sizes that have two forms.
    init(padsSizes: Bool) { self.padsSizes = padsSizes }

    /// Whether servers disagree on how to encode a string of this length.
    static func hasTwoForms(_ text: ArraySlice<UInt8>) -> Bool { PackedEntries.hasTwoForms(longHeadBytes + text.count) }

    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(body.count + 7)
        bytes.append(littleEndian: UInt32(body.count + 7))
        bytes.append(littleEndian: UInt16(clamping: count))
        bytes += body
        bytes.append(0xff)
        return bytes
    }

    mutating func append(number: Int64) {
        let start = body.count
        switch number {
        case 0..<0x80: body.append(UInt8(number))
        case -0x1000..<0x1000: body.append(littleEndian: UInt16(0xc000 | number & 0x1fff).byteSwapped)
        case -0x8000..<0x8000:
            body.append(0xf1)
            body.append(littleEndian: Int16(number))
        case -0x8000_0000..<0x8000_0000:
            body.append(0xf3)
            body.append(littleEndian: Int32(number))
        default:
            body.append(0xf4)
            body.append(littleEndian: number)
        }
        finishEntry(from: start)
    }

    mutating func append(_ text: ArraySlice<UInt8>) {
        let start = body.count
        switch text.count {
        case 0..<0x40: body.append(0x80 | UInt8(text.count))
        case 0x40..<0x1000: body.append(littleEndian: UInt16(0xe000 | text.count).byteSwapped)
        default:
            body.append(0xf0)
            body.append(littleEndian: UInt32(text.count))
        }
        body += text
        finishEntry(from: start)
    }

    /// Appends the entry's size, which lets a reader traverse the listpack backwards.
    private mutating func finishEntry(from start: Int) {
        let size = body.count - start
        let width = PackedEntries.widthOfSize(size) + (padsSizes && PackedEntries.hasTwoForms(size) ? 1 : 0)
        for index in 0..<width { body.append(UInt8(size >> (7 * (width - 1 - index)) & 0x7f) | (index > 0 ? 0x80 : 0)) }
        count += 1
    }
}

/// How the bytes of an import's file stand for text.
public enum InputEncoding: String, Sendable, CaseIterable {
    /// UTF-8, with or without a byte-order mark.
    case utf8 = "utf-8"
    /// UTF-16 with the low byte first, as Windows writes "Unicode text".
    case utf16LittleEndian = "utf-16le"
    /// UTF-16 with the high byte first.
    case utf16BigEndian = "utf-16be"
    /// What Western European Windows calls "ANSI"; Latin-1 but for 27 characters.
    case windows1252 = "windows-1252"
    /// Not text: keys and values are the bytes of the file.
    case bytes

    /// What the first bytes of a file say of its encoding.
    struct Evidence: Equatable {
        let encoding: InputEncoding
        /// How long the byte-order mark is.
        var markCount = 0
    }

    /// Tells the encoding by a byte-order mark, or by the zero bytes that only UTF-16 puts into text.
    ///
    /// What is neither is taken for UTF-8, and each record is checked.
    /// - Returns: nil for UTF-32, which is not read.
    static func detect(_ head: [UInt8]) -> Evidence? {
        if head.starts(with: [0xff, 0xfe, 0, 0]) || head.starts(with: [0, 0, 0xfe, 0xff]) { return nil }
        if head.starts(with: byteOrderMark) { return Evidence(encoding: .utf8, markCount: 3) }
        if head.starts(with: [0xff, 0xfe]) { return Evidence(encoding: .utf16LittleEndian, markCount: 2) }
        if head.starts(with: [0xfe, 0xff]) { return Evidence(encoding: .utf16BigEndian, markCount: 2) }
        return Evidence(encoding: unmarkedUTF16(head.prefix(4096)) ?? .utf8)
    }

    /// A whole text that a person or a program saved, in UTF-8 or UTF-16, without its byte-order mark; nil where it is neither.
    package static func text(_ bytes: [UInt8]) -> String? {
        guard let found = detect(bytes) else { return nil }
        var decoder = InputDecoder(found.encoding)
        do throws(InputDecoder.Failure) {
            let text = try decoder.decode(Array(bytes.dropFirst(found.markCount)))
            try decoder.finish()
            return String(validating: text, as: UTF8.self)
        } catch {
            return nil
        }
    }

    /// How long the mark of this encoding is that the file starts with.
    func markCount(_ head: [UInt8]) -> Int {
        guard self != .bytes, let found = Self.detect(head), found.encoding == self else { return 0 }
        return found.markCount
    }

    private static func unmarkedUTF16(_ sample: ArraySlice<UInt8>) -> InputEncoding? {
        guard sample.contains(0) else { return nil }
        let little = UnitCounts(sample, highByte: 1)
        let big = UnitCounts(sample, highByte: 0)
        let (encoding, own, other) =
            little.marks > big.marks
            ? (InputEncoding.utf16LittleEndian, little, big) : (.utf16BigEndian, big, little)
        guard own.zeros == 0, own.marks > 0 else { return nil }
        // Latin letters fill every other byte with zeros.
        if own.narrow * 2 >= own.all { return other.narrow * 8 <= own.narrow ? encoding : nil }
        // Other scripts do that only in separators, digits and line ends. Their bytes are not UTF-8, and seldom all printable ASCII.
        guard String(validating: sample, as: UTF8.self) == nil else { return nil }
        return own.marks >= 2 && other.marks * 4 <= own.marks && own.printablePairs * 2 < own.all ? encoding : nil
    }

    /// What a sample would hold if it were UTF-16 of one byte order.
    private struct UnitCounts {
        var all = 0
        /// U+0000, which text does not have.
        var zeros = 0
        /// Characters up to U+00FF.
        var narrow = 0
        /// Separators, quotes, digits and line ends.
        var marks = 0
        /// Units of which both bytes are printable ASCII: text of one byte a character looks so.
        var printablePairs = 0

        init(_ sample: ArraySlice<UInt8>, highByte: Int) {
            var offset = sample.startIndex
            while offset + 1 < sample.endIndex {
                let high = sample[offset + highByte]
                let low = sample[offset + 1 - highByte]
                all += 1
                if high == 0 {
                    if low == 0 { zeros += 1 } else { narrow += 1 }
                    switch low {
                    case 0x09, 0x0a, 0x0d, 0x22, 0x2c, 0x30...0x39, 0x3b, 0x7b, 0x7d: marks += 1
                    default: break
                    }
                } else if (0x20..<0x7f).contains(high), (0x20..<0x7f).contains(low) {
                    printablePairs += 1
                }
                offset += 2
            }
        }
    }
}

/// Turns the pieces of a file into UTF-8, whatever the places at which they were cut.
struct InputDecoder {
    /// The input is not in the encoding that it was taken for.
    struct Failure: Error {}

    let encoding: InputEncoding
    /// The first half of a character that the last piece ended in.
    private var held: [UInt8] = []

    init(_ encoding: InputEncoding) {
        self.encoding = encoding
    }

    mutating func decode(_ piece: [UInt8]) throws(Failure) -> [UInt8] {
        switch encoding {
        case .utf8, .bytes: return piece
        case .windows1252: return Self.fromWindows1252(piece)
        case .utf16LittleEndian: return try fromUTF16(piece, highByte: 1)
        case .utf16BigEndian: return try fromUTF16(piece, highByte: 0)
        }
    }

    /// Says that nothing follows.
    func finish() throws(Failure) {
        guard held.isEmpty else { throw Failure() }
    }

    private mutating func fromUTF16(_ piece: [UInt8], highByte: Int) throws(Failure) -> [UInt8] {
        let bytes = held.isEmpty ? piece : held + piece
        held = []
        var out: [UInt8] = []
        out.reserveCapacity(bytes.count)
        var offset = 0
        func unit(_ offset: Int) -> UInt32 {
            UInt32(bytes[offset + highByte]) << 8 | UInt32(bytes[offset + 1 - highByte])
        }
        while offset + 1 < bytes.count {
            var code = unit(offset)
            var count = 2
            if (0xd800..<0xdc00).contains(code) {
                guard offset + 3 < bytes.count else { break }
                let low = unit(offset + 2)
                guard (0xdc00..<0xe000).contains(low) else { throw Failure() }
                code = 0x10000 + (code - 0xd800) << 10 + (low - 0xdc00)
                count = 4
            }
            guard let scalar = Unicode.Scalar(code) else { throw Failure() }
            out.append(contentsOf: UTF8.encode(scalar) ?? UTF8.encodedReplacementCharacter)
            offset += count
        }
        held = Array(bytes[offset...])
        return out
    }

    private static func fromWindows1252(_ piece: [UInt8]) -> [UInt8] {
        var out: [UInt8] = []
        out.reserveCapacity(piece.count)
        for byte in piece {
            guard byte >= 0x80 else {
                out.append(byte)
                continue
            }
            let scalar = byte < 0xa0 ? windows1252[Int(byte) - 0x80] : Unicode.Scalar(byte)
            out.append(contentsOf: UTF8.encode(scalar) ?? UTF8.encodedReplacementCharacter)
        }
        return out
    }

    /// The characters of 0x80 to 0x9F; the five that have none stay the control characters that browsers make of them.
    private static let windows1252: [Unicode.Scalar] = Array(
        "€\u{81}‚ƒ„…†‡ˆ‰Š‹Œ\u{8d}Ž\u{8f}\u{90}‘’“”•–—˜™š›œ\u{9d}žŸ".unicodeScalars
    )
}

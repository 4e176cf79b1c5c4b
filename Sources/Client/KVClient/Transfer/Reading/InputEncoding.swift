/// The text encoding of an import file.
public enum InputEncoding: String, Sendable, CaseIterable {
    /// UTF-8, with or without a byte-order mark.
    case utf8 = "utf-8"
    /// UTF-16 with the low byte first, as Windows writes "Unicode text".
    case utf16LittleEndian = "utf-16le"
    /// UTF-16 with the high byte first.
    case utf16BigEndian = "utf-16be"
    /// The "ANSI" encoding of Western European Windows, which differs from Latin-1 in 27 characters.
    case windows1252 = "windows-1252"
    /// Treats the file as binary, so that keys and values keep their bytes unchanged.
    case bytes

    /// The encoding that a file's first bytes indicate.
    struct Evidence: Equatable {
        let encoding: InputEncoding
        /// How long the byte-order mark is.
        var markCount = 0
    }

    /// Detects the encoding from a byte-order mark, or from the zero bytes that are typical of UTF-16.
    ///
    /// Anything else is assumed to be UTF-8, and is validated record by record.
    /// - Returns: nil for UTF-32, which is not supported.
    static func detect(_ head: [UInt8]) -> Evidence? {
        if head.starts(with: [0xff, 0xfe, 0, 0]) || head.starts(with: [0, 0, 0xfe, 0xff]) { return nil }
        if head.starts(with: byteOrderMark) { return Evidence(encoding: .utf8, markCount: 3) }
        if head.starts(with: [0xff, 0xfe]) { return Evidence(encoding: .utf16LittleEndian, markCount: 2) }
        if head.starts(with: [0xfe, 0xff]) { return Evidence(encoding: .utf16BigEndian, markCount: 2) }
        return Evidence(encoding: unmarkedUTF16(head.prefix(4096)) ?? .utf8)
    }

    /// Decodes a UTF-8 or UTF-16 file and drops its byte-order mark; nil for any other encoding.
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

    /// The length of this encoding's byte-order mark at the start of `head`; 0 if there is none.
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
        // In UTF-16 text that is mostly Latin, every other byte is zero.
        if own.narrow * 2 >= own.all { return other.narrow * 8 <= own.narrow ? encoding : nil }
        // In non-Latin UTF-16 text, only separators, digits and line endings contain zero bytes. Such text is not valid
        // UTF-8, and its bytes are seldom all printable ASCII.
        guard String(validating: sample, as: UTF8.self) == nil else { return nil }
        return own.marks >= 2 && other.marks * 4 <= own.marks && own.printablePairs * 2 < own.all ? encoding : nil
    }

    /// Counts the kinds of code unit in a sample, assuming UTF-16 of one byte order.
    private struct UnitCounts {
        var all = 0
        /// Occurrences of U+0000, which real text does not contain.
        var zeros = 0
        /// The number of code units from U+0001 to U+00FF.
        var narrow = 0
        /// The number of code units that are separators, quotes, digits or line endings.
        var marks = 0
        /// The number of code units whose two bytes are both printable ASCII; many of these suggest a single-byte
        /// encoding.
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

/// Converts a file to UTF-8 piece by piece, even if pieces end within a character.
struct InputDecoder {
    /// The input is invalid in the assumed encoding.
    struct Failure: Error {}

    let encoding: InputEncoding
    /// The incomplete character at the end of the previous piece.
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

    /// Marks the end of the input, and throws if a character is incomplete.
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

    /// The characters for 0x80 to 0x9F.
    ///
    /// The five unassigned bytes map to control characters, as in browsers.
    private static let windows1252: [Unicode.Scalar] = Array(
        "€\u{81}‚ƒ„…†‡ˆ‰Š‹Œ\u{8d}Ž\u{8f}\u{90}‘’“”•–—˜™š›œ\u{9d}žŸ".unicodeScalars
    )
}

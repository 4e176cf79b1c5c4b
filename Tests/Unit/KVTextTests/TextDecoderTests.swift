import KVText
import Testing

struct TextDecoderTests {
    private static let text = "aü€😀\n"
    private static let little: [UInt8] = [0x61, 0, 0xfc, 0, 0xac, 0x20, 0x3d, 0xd8, 0, 0xde, 0x0a, 0]
    private static let big: [UInt8] = [0, 0x61, 0, 0xfc, 0x20, 0xac, 0xd8, 0x3d, 0xde, 0, 0, 0x0a]

    /// Decodes the file in pieces of every size.
    private func check(_ file: [UInt8], _ chosen: TextEncoding?, gives text: [UInt8], _ failure: TextError? = nil) {
        for size in 1...max(1, file.count) {
            var decoder = TextDecoder(chosen)
            var result = stride(from: 0, to: file.count, by: size).flatMap {
                decoder.decode(Array(file[$0...].prefix(size)))
            }
            result += decoder.decode([], isLast: true)
            #expect(result == text && decoder.failure == failure, "\(file) in pieces of \(size)")
        }
    }

    @Test(arguments: [nil, TextEncoding.utf8, .utf16BigEndian, .windows1252])
    func `a byte-order mark names the encoding`(_ chosen: TextEncoding?) {
        for file in [[0xef, 0xbb, 0xbf] + Self.text.utf8, [0xff, 0xfe] + Self.little, [0xfe, 0xff] + Self.big] {
            check(file, chosen, gives: Array(Self.text.utf8))
        }
    }

    @Test func `without a mark, the chosen encoding applies`() {
        check(Array(Self.text.utf8), nil, gives: Array(Self.text.utf8))
        check(Self.little, .utf16LittleEndian, gives: Array(Self.text.utf8))
        check(Self.big, .utf16BigEndian, gives: Array(Self.text.utf8))
        check([0xff, 0x80, 0x80], .windows1252, gives: Array("ÿ€€".utf8))
        check([], nil, gives: [])
    }

    @Test func `bytes stay unchanged, including a mark`() {
        check([0xff, 0xfe, 0, 0x81], .bytes, gives: [0xff, 0xfe, 0, 0x81])
    }

    @Test(
        arguments: [[0xfc], [0x80], [0xc3], [0xe2, 0x82], [0xf0, 0x9f, 0x98], [0xed, 0xa0, 0x80], [0xc0, 0x80]]
            as [[UInt8]]
    )
    func `decoding stops before invalid UTF-8`(_ invalid: [UInt8]) {
        for rest in ["", "b", "more text"] {
            check(Self.text.utf8 + invalid + rest.utf8, nil, gives: Array(Self.text.utf8), .invalid(.utf8))
        }
    }

    @Test func `decoding stops before half a character, or an unassigned one`() {
        for invalid in [[0x62], [0x3d, 0xd8], [0x3d, 0xd8, 0x62, 0], [0, 0xde, 0x62, 0, 0x62, 0]] as [[UInt8]] {
            check([0xff, 0xfe, 0x61, 0] + invalid, nil, gives: [0x61], .invalid(.utf16LittleEndian))
        }
        check([0x61, 0x81, 0x62], .windows1252, gives: [0x61], .invalid(.windows1252))
    }

    @Test func `a zero byte is text only in a chosen encoding`() {
        check([0x61, 0, 0x62, 0], nil, gives: [0x61], .zeroByte)
        check([0xff, 0xfe, 0, 0, 0x61, 0, 0, 0], nil, gives: [], .zeroByte)
        check([0x61, 0], .utf8, gives: [0x61, 0])
    }

    @Test func `the first line has neither a mark nor a line ending, and only it must be valid`() throws {
        #expect(try TextDecoder.firstLine(of: [0xef, 0xbb, 0xbf] + "a:ü\r\n".utf8 + [0xff]) == "a:ü")
        #expect(try TextDecoder.firstLine(of: Array("word".utf8)) == "word")
        #expect(throws: TextError.invalid(.utf8)) { try TextDecoder.firstLine(of: [0x61, 0xfc, 0x0a]) }
    }
}

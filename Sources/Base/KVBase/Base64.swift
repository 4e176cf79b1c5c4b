/// Base64 as in RFC 4648.
///
/// Values use the standard alphabet with padding. Cursors use the URL-safe alphabet without padding.
package enum Base64 {
    private static let standard = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
    private static let urlSafe = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_".utf8)
    private static let standardDigits = digits(of: standard)
    private static let urlSafeDigits = digits(of: urlSafe)
    private static let padding = UInt8(ascii: "=")

    /// The bytes in the standard alphabet, padded.
    package static func encode(_ bytes: [UInt8]) -> String {
        var text: [UInt8] = []
        append(bytes, to: &text)
        return String(decoding: text, as: UTF8.self)
    }

    /// Appends the bytes in the standard alphabet, padded.
    package static func append(_ bytes: [UInt8], to text: inout [UInt8]) { append(bytes, standard, to: &text) }

    /// The bytes in the URL-safe alphabet, not padded.
    package static func encodeURLSafe(_ bytes: [UInt8]) -> String {
        var text: [UInt8] = []
        append(bytes, urlSafe, to: &text)
        while text.last == padding { text.removeLast() }
        return String(decoding: text, as: UTF8.self)
    }

    /// Decodes the output of `encodeURLSafe`; nil if `text` is malformed.
    package static func decodeURLSafe(_ text: some StringProtocol) -> [UInt8]? {
        let characters = Array(text.utf8)
        return decode(characters.span, urlSafeDigits)
    }

    /// Decodes the standard alphabet, with or without padding; nil if `text` is malformed.
    package static func decode(_ text: String) -> [UInt8]? { decode(utf8: ArraySlice(text.utf8)) }

    /// Decodes the standard alphabet, with or without padding; nil if `utf8` is malformed.
    package static func decode(utf8: ArraySlice<UInt8>) -> [UInt8]? {
        let text = utf8.span
        var end = text.count
        while end > 0, text[end - 1] == padding { end -= 1 }
        guard end == text.count || (text.count - end <= 2 && text.count % 4 == 0) else { return nil }
        return decode(text.extracting(first: end), standardDigits)
    }

    /// The value of each character; 255 if the alphabet lacks the character.
    private static func digits(of alphabet: [UInt8]) -> [UInt8] {
        (0...UInt8.max).map { UInt8(alphabet.firstIndex(of: $0) ?? 255) }
    }

    private static func decode(_ text: Span<UInt8>, _ digits: [UInt8]) -> [UInt8]? {
        var (bits, count, combined): (UInt32, UInt32, UInt8) = (0, 0, 0)
        let bytes = [UInt8](capacity: text.count * 3 / 4) { bytes in
            for index in text.indices {
                let digit = digits[Int(text[index])]
                combined |= digit
                bits = bits << 6 | UInt32(digit)
                count &+= 6
                if count >= 8 {
                    count -= 8
                    bytes.append(UInt8(truncatingIfNeeded: bits &>> count))
                }
            }
        }
        return combined < 64 && count < 6 && bits & (1 << count - 1) == 0 ? bytes : nil
    }

    private static func append(_ bytes: [UInt8], _ alphabet: [UInt8], to text: inout [UInt8]) {
        text.append(addingCapacity: (bytes.count + 2) / 3 * 4) { text in
            for index in stride(from: 0, to: bytes.count, by: 3) {
                let left = bytes.count - index
                var bits = Int(bytes[index]) << 16
                if left > 1 { bits |= Int(bytes[index + 1]) << 8 }
                if left > 2 { bits |= Int(bytes[index + 2]) }
                text.append(alphabet[bits >> 18])
                text.append(alphabet[bits >> 12 & 63])
                text.append(left > 1 ? alphabet[bits >> 6 & 63] : padding)
                text.append(left > 2 ? alphabet[bits & 63] : padding)
            }
        }
    }
}

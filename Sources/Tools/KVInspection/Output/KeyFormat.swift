import KVBase

/// The encoding of keys in arguments and output.
package enum KeyFormat: String, CaseIterable, Sendable {
    case utf8
    case hex
    case base64

    /// Parses a key; `utf8` accepts the escapes `\xNN` and `\\` that `show` writes.
    /// - Throws: `usage` if `text` is not in this format.
    package func parse(_ text: String) throws(ToolFailure) -> [UInt8] {
        let bytes: [UInt8]?
        switch self {
        case .utf8: bytes = ByteText.unescaped(Array(text.utf8))
        case .hex: bytes = ByteText.fromHexadecimal(Array(text.utf8))
        case .base64: bytes = text.utf8.count.isMultiple(of: 4) ? Base64.decode(text) : nil
        }
        guard let bytes else {
            throw ToolFailure(.usage, "'\(text)' is not a valid \(rawValue) key; check --key-format")
        }
        return bytes
    }

    /// Formats bytes; `utf8` escapes unprintable ones.
    package func show(_ bytes: [UInt8]) -> String {
        switch self {
        case .utf8: ByteText.escaped(bytes)
        case .hex: ByteText.hexadecimal(bytes)
        case .base64: Base64.encode(bytes)
        }
    }
}

/// Converts between bytes and printable text.
package enum ByteText {
    private static let digits = Array("0123456789abcdef".utf8)

    /// Encodes each byte as two hexadecimal digits.
    package static func hexadecimal(_ bytes: [UInt8]) -> String {
        String(decoding: bytes.flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }, as: UTF8.self)
    }

    /// Escapes bytes for display.
    ///
    /// Backslashes are doubled. Unless the whole input is printable UTF-8, bytes outside printable ASCII become `\xNN`.
    package static func escaped(_ bytes: [UInt8]) -> String {
        if let text = String(validating: bytes, as: UTF8.self), text.unicodeScalars.allSatisfy(isPrintable) {
            return text.contains("\\")
                ? text.split(separator: "\\", omittingEmptySubsequences: false).joined(separator: "\\\\") : text
        }
        var shown: [UInt8] = []
        for byte in bytes {
            if byte == UInt8(ascii: "\\") {
                shown += [byte, byte]
            } else if byte >= 0x20 && byte < 0x7f {
                shown.append(byte)
            } else {
                shown += [UInt8(ascii: "\\"), UInt8(ascii: "x"), digits[Int(byte >> 4)], digits[Int(byte & 15)]]
            }
        }
        return String(decoding: shown, as: UTF8.self)
    }

    private static func isPrintable(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.properties.generalCategory {
        // Format characters can reverse a terminal's text, and unassigned or private ones have no reliable glyph.
        case .control, .format, .surrogate, .privateUse, .unassigned, .lineSeparator, .paragraphSeparator: false
        default: true
        }
    }

    static func unescaped(_ text: [UInt8]) -> [UInt8]? {
        var bytes: [UInt8] = []
        var rest = text[...]
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "\\") else {
                bytes.append(byte)
                continue
            }
            switch rest.popFirst() {
            case UInt8(ascii: "\\"): bytes.append(byte)
            case UInt8(ascii: "x"):
                guard rest.count >= 2, let value = fromHexadecimal(Array(rest.prefix(2))) else { return nil }
                bytes += value
                rest = rest.dropFirst(2)
            default: return nil
            }
        }
        return bytes
    }

    package static func fromHexadecimal(_ text: [UInt8]) -> [UInt8]? {
        func value(_ digit: UInt8) -> UInt8? {
            switch digit {
            case UInt8(ascii: "0")...UInt8(ascii: "9"): digit - UInt8(ascii: "0")
            case UInt8(ascii: "a")...UInt8(ascii: "f"): digit - UInt8(ascii: "a") + 10
            case UInt8(ascii: "A")...UInt8(ascii: "F"): digit - UInt8(ascii: "A") + 10
            default: nil
            }
        }
        guard text.count % 2 == 0 else { return nil }
        var bytes: [UInt8] = []
        for index in stride(from: 0, to: text.count, by: 2) {
            guard let high = value(text[index]), let low = value(text[index + 1]) else { return nil }
            bytes.append(high << 4 | low)
        }
        return bytes
    }
}

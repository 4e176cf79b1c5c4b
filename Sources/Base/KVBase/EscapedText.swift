/// Escapes the characters that terminals obey or that parsers refuse, in a syntax that JSON and YAML share.
package enum EscapedText {
    /// Replaces each unprintable character with its escape; compact JSON stays valid and keeps its meaning.
    package static func line(_ text: String) -> String {
        text.utf8.allSatisfy { $0 >= 0x20 && $0 < 0x7f } ? text : escaped(text, isQuoted: false)
    }

    /// Writes a string in double quotes.
    package static func quoted(_ text: String) -> String { "\"" + escaped(text, isQuoted: true) + "\"" }

    private static func escaped(_ text: String, isQuoted: Bool) -> String {
        var out = ""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\"" where isQuoted, "\\" where isQuoted, "\n", "\r", "\t": out += scalar.escaped(asASCII: true)
            case _ where isUnprintable(scalar): out += "\\u" + hexadecimal(UInt64(scalar.value)).suffix(4)
            default: out.unicodeScalars.append(scalar)
            }
        }
        return out
    }

    private static func isUnprintable(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case 0..<0x20, 0x7f..<0xa0: true
        // These break a line, or reorder the text that follows.
        case 0x2028...0x202e, 0x2066...0x2069: true
        // YAML forbids these inside a document.
        case 0xfeff, 0xfffe, 0xffff: true
        default: false
        }
    }
}

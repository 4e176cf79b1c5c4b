/// Decides which input a `JSONScanner` accepts, and how its errors are worded.
package enum JSONDialect: Sendable {
    /// RFC 8259, for request bodies; `JSONScanner.string` also checks UTF-8.
    case strict
    /// For files and a node's answers, in which numbers may also look like `007`, `1.` or `0x1f`.
    ///
    /// The caller checks UTF-8 if it needs to. Errors name the column and the unexpected character.
    case lenient
}

/// Invalid JSON, or a value that its reader cannot use.
package struct JSONError: Error, Equatable {
    package let what: String
    /// How many bytes the scanner had read; 0 if the error has no position.
    package let offset: Int

    package init(what: String, offset: Int = 0) { (self.what, self.offset) = (what, offset) }
}

/// The syntax errors that the two dialects word differently.
enum JSONFault {
    case missing(Unicode.Scalar)
    case noValue
    case noString
    case noDigit
    case trailingData
    case openString
    case unknownEscape
    case shortEscape
    case halfSurrogate

    var strictText: String {
        switch self {
        case .missing(let token):
            token == "}" || token == "]" ? "',' or '\(token)' was expected" : "'\(token)' was expected"
        case .noValue: "a value was expected"
        case .noString: "a name was expected"
        case .noDigit: "a digit was expected"
        case .trailingData: "unexpected data after the value"
        case .openString: "unterminated string"
        case .unknownEscape: "unknown escape sequence"
        case .shortEscape: "four hexadecimal digits were expected"
        case .halfSurrogate: "unpaired surrogate"
        }
    }

    func lenientText(found byte: UInt8?, at offset: Int) -> String {
        func instead(of wanted: String) -> String {
            guard let byte else { return "the line ends where \(wanted) should be" }
            let shown = (0x20..<0x7f).contains(byte) ? "'\(Unicode.Scalar(byte))'" : "byte \(byte)"
            return "\(shown) at column \(offset + 1) where \(wanted) should be"
        }
        return switch self {
        case .missing(let token): instead(of: "'\(token)'")
        case .noValue, .noDigit: instead(of: "a value")
        case .noString: instead(of: "a string")
        case .trailingData: instead(of: "nothing")
        case .openString: "a string is not closed"
        case .unknownEscape: "an unknown escape"
        case .shortEscape: "\\u needs four hexadecimal digits"
        case .halfSurrogate: "half a surrogate pair"
        }
    }
}

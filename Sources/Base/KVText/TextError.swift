/// Why a file cannot be read as text.
package enum TextError: Error, Equatable, CustomStringConvertible {
    case invalid(TextEncoding)
    case zeroByte
    /// The C library lacks its module for this encoding.
    case noConverter(TextEncoding)

    package var cause: String {
        switch self {
        case .invalid(let encoding): "the text is not valid \(encoding.rawValue.uppercased())"
        case .zeroByte: "the text has a zero byte, as in UTF-32 or unmarked UTF-16"
        case .noConverter(let encoding): "this system's iconv cannot read \(encoding.rawValue.uppercased())"
        }
    }

    package var description: String { "\(cause); save it as UTF-8" }
}

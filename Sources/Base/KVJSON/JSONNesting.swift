/// Follows the brackets of JSON that arrives in pieces, to find where a value ends; it validates nothing.
package struct JSONNesting {
    package private(set) var depth = 0
    package private(set) var isInString = false
    private var isEscaped = false

    package init() {}

    package mutating func take(_ byte: UInt8) {
        switch Unicode.Scalar(byte) {
        case _ where isEscaped: isEscaped = false
        case "\"": isInString.toggle()
        case _ where isInString: isEscaped = byte == UInt8(ascii: "\\")
        case "{", "[": depth += 1
        case "}", "]": depth -= 1
        default: break
        }
    }
}

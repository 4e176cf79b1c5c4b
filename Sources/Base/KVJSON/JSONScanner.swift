/// Reads JSON one value at a time, without building a tree.
///
/// Strings and numbers are returned as slices of the input. Each method skips the whitespace before its value.
package struct JSONScanner {
    /// How deeply `skipValue` follows arrays and objects.
    private static let depthMax = 64

    private let bytes: ArraySlice<UInt8>
    private let dialect: JSONDialect
    private var position: Int

    package init(_ bytes: ArraySlice<UInt8>, _ dialect: JSONDialect) {
        (self.bytes, self.dialect, position) = (bytes, dialect, bytes.startIndex)
    }

    /// The first byte of the next value, which tells its type; nil at the end of the input.
    package mutating func peek() -> Unicode.Scalar? {
        while let byte = current, byte == 0x20 || byte == 0x09 || byte == 0x0d || byte == 0x0a { position += 1 }
        return current.map { Unicode.Scalar($0) }
    }

    package mutating func expectEnd() throws(JSONError) {
        guard peek() == nil else { throw failure(.trailingData) }
    }

    /// An error at the current position, for a rule of the caller.
    package func failure(saying what: String) -> JSONError { JSONError(what: what, offset: offset) }

    // MARK: Objects and arrays

    /// Reads an object; `read` must read or skip the value of each member.
    @inline(__always)
    package mutating func forEachMember(
        _ read: (inout JSONScanner, _ name: ArraySlice<UInt8>) throws(JSONError) -> Void
    ) throws(JSONError) {
        try expect("{")
        if take("}") { return }
        repeat {
            let name = try string()
            try expect(":")
            try read(&self, name)
        } while take(",")
        try expect("}")
    }

    /// Reads an array; `read` must read or skip each element.
    package mutating func forEachElement(_ read: (inout JSONScanner) throws(JSONError) -> Void) throws(JSONError) {
        try expect("[")
        if take("]") { return }
        repeat { try read(&self) } while take(",")
        try expect("]")
    }

    /// Reads any value, and returns it as written.
    package mutating func rawValue() throws(JSONError) -> ArraySlice<UInt8> {
        _ = peek()
        let start = position
        try skipValue()
        return bytes[start..<position]
    }

    package mutating func skipValue(depth: Int = 1) throws(JSONError) {
        guard depth <= Self.depthMax else { throw failure(saying: "nested deeper than \(Self.depthMax)") }
        switch peek() {
        case "\"":
            position += 1
            while try skipPlainText() { _ = try escape() }
        case "{": try forEachMember { (scanner, _) throws(JSONError) in try scanner.skipValue(depth: depth + 1) }
        case "[": try forEachElement { (scanner) throws(JSONError) in try scanner.skipValue(depth: depth + 1) }
        default: if dialect == .strict { try skipStrictWord() } else { try skipLenientWord() }
        }
    }

    // MARK: Numbers, true, false and null

    private mutating func skipStrictWord() throws(JSONError) {
        let start = position
        _ = advance(over: "-")
        if !advance(over: "0"), !skipDigits() {
            guard position == start else { throw failure(.noDigit) }
            guard let literal else { throw failure(.noValue) }
            position += literal.utf8.count
            return
        }
        if advance(over: "."), !skipDigits() { throw failure(.noDigit) }
        guard advance(over: "e") || advance(over: "E") else { return }
        _ = advance(over: "+") || advance(over: "-")
        guard skipDigits() else { throw failure(.noDigit) }
    }

    private mutating func skipLenientWord() throws(JSONError) {
        let start = position
        _ = advance(over: "-")
        let hasDigit = skipDigits()
        let digitsEnd = position
        while let byte = current, Self.isWordByte(byte) { position += 1 }
        if hasDigit, position == digitsEnd { return }
        let word = String(decoding: bytes[start..<position], as: UTF8.self)
        guard hasDigit ? Double(word) != nil : Self.literals.contains(word) else {
            position = start
            throw failure(.noValue)
        }
    }

    private static let literals = ["true", "false", "null"]

    private var literal: String? { Self.literals.first { bytes[position...].starts(with: $0.utf8) } }

    private static func isWordByte(_ byte: UInt8) -> Bool {
        switch Unicode.Scalar(byte) {
        case "a"..."z", "0"..."9", "E", "+", "-", ".": true
        default: false
        }
    }

    /// Returns whether there was a digit.
    private mutating func skipDigits() -> Bool {
        let start = position
        while let byte = current, byte >= UInt8(ascii: "0"), byte <= UInt8(ascii: "9") { position += 1 }
        return position > start
    }

    // MARK: Strings

    /// Reads a string and resolves its escapes; a string without escapes is not copied.
    package mutating func string() throws(JSONError) -> ArraySlice<UInt8> {
        guard take("\"") else { throw failure(.noString) }
        let start = position
        let text = try skipPlainText() ? try escapedText(from: start) : bytes[start..<position - 1]
        if dialect == .strict, (try? UTF8Span(validating: text.span)) == nil { throw failure(saying: "invalid UTF-8") }
        return text
    }

    /// Reads the rest of a string, after its first backslash.
    private mutating func escapedText(from start: Int) throws(JSONError) -> ArraySlice<UInt8> {
        var (text, start) = ([UInt8](), start)
        repeat {
            text += bytes[start..<position - 1]
            UTF8.encode(try escape()) { text.append($0) }
            start = position
        } while try skipPlainText()
        text += bytes[start..<position - 1]
        return text[...]
    }

    /// Moves past the string's next backslash or its closing quote, and returns whether it was a backslash.
    private mutating func skipPlainText() throws(JSONError) -> Bool {
        let (text, base) = (bytes, bytes.startIndex)
        let span = text.span
        for offset in position - base..<span.count {
            let byte = span[offset]
            guard byte < 0x20 || byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\") else { continue }
            position = base + offset
            guard byte >= 0x20 else { throw failure(saying: "a control character in a string") }
            position += 1
            return byte == UInt8(ascii: "\\")
        }
        position = bytes.endIndex
        throw failure(.openString)
    }

    /// Reads the rest of an escape, after its backslash.
    private mutating func escape() throws(JSONError) -> Unicode.Scalar {
        guard let byte = current else { throw failure(.openString) }
        position += 1
        switch Unicode.Scalar(byte) {
        case "\"", "\\", "/": return Unicode.Scalar(byte)
        case "b": return "\u{8}"
        case "f": return "\u{c}"
        case "n": return "\n"
        case "r": return "\r"
        case "t": return "\t"
        case "u":
            var code = try fourDigits()
            if (0xd800..<0xdc00).contains(code) {
                guard advance(over: "\\"), advance(over: "u") else { throw failure(.halfSurrogate) }
                let low = try fourDigits()
                guard (0xdc00..<0xe000).contains(low) else { throw failure(.halfSurrogate) }
                code = 0x10000 + (code - 0xd800) << 10 + (low - 0xdc00)
            }
            guard let scalar = Unicode.Scalar(code) else { throw failure(.halfSurrogate) }
            return scalar
        default: throw failure(.unknownEscape)
        }
    }

    private mutating func fourDigits() throws(JSONError) -> UInt32 {
        var code: UInt32 = 0
        for index in position..<position + 4 {
            let byte = index < bytes.endIndex ? bytes[index] : 0
            switch Unicode.Scalar(byte) {
            case "0"..."9": code = code << 4 | UInt32(byte & 15)
            case "a"..."f", "A"..."F": code = code << 4 | UInt32(byte & 15 + 9)
            default: throw failure(.shortEscape)
            }
        }
        position += 4
        return code
    }

    // MARK: Tokens

    private var current: UInt8? { position < bytes.endIndex ? bytes[position] : nil }
    private var offset: Int { position - bytes.startIndex }

    /// Consumes `token` if it is the very next byte.
    private mutating func advance(over token: Unicode.Scalar) -> Bool {
        guard current == UInt8(ascii: token) else { return false }
        position += 1
        return true
    }

    /// Consumes `token` if only whitespace precedes it.
    private mutating func take(_ token: Unicode.Scalar) -> Bool {
        guard peek() == token else { return false }
        position += 1
        return true
    }

    private mutating func expect(_ token: Unicode.Scalar) throws(JSONError) {
        guard take(token) else { throw failure(.missing(token)) }
    }

    @inline(never)
    private func failure(_ fault: JSONFault) -> JSONError {
        failure(saying: dialect == .strict ? fault.strictText : fault.lenientText(found: current, at: offset))
    }
}

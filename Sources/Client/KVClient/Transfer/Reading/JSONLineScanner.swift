/// Parses one JSON object, keeping numbers and nested values as their original text.
///
/// A caller that knows the members can also read them one by one, which builds no dictionary.
struct JSONLineScanner {
    /// A member's value.
    enum Member: Equatable {
        /// A string, its escapes resolved.
        case string([UInt8])
        /// Anything else, as written.
        case raw([UInt8])

        var bytes: [UInt8] {
            switch self {
            case .string(let text), .raw(let text): text
            }
        }
    }

    /// A parse error with a human-readable message.
    struct Failure: Error, Equatable {
        let what: String
    }

    private static let depthMax = 64
    private let bytes: ArraySlice<UInt8>
    private var position: Int

    init(_ bytes: ArraySlice<UInt8>) {
        self.bytes = bytes
        position = bytes.startIndex
    }

    /// Parses a line as a JSON object.
    ///
    /// If a name occurs twice, the last value wins.
    static func members(of line: ArraySlice<UInt8>) throws(Failure) -> [String: Member] {
        guard String(validating: line, as: UTF8.self) != nil else { throw Failure(what: "invalid UTF-8") }
        var scanner = JSONLineScanner(line)
        let members = try scanner.object()
        try scanner.expectEnd()
        return members
    }

    /// Parses the raw text of an array of objects, and returns each object's members.
    static func objects(in array: [UInt8]) throws(Failure) -> [[String: Member]] {
        var scanner = JSONLineScanner(array[...])
        var objects: [[String: Member]] = []
        try scanner.forEachElement { (scanner) throws(Failure) in objects.append(try scanner.object()) }
        return objects
    }

    private mutating func object() throws(Failure) -> [String: Member] {
        var members: [String: Member] = [:]
        try forEachMember { (scanner, name) throws(Failure) in
            members[String(decoding: name, as: UTF8.self)] =
                scanner.isAtString ? .string(Array(try scanner.string())) : .raw(Array(try scanner.rawValue()))
        }
        return members
    }

    /// Reads an object; `read` must read or skip the value of each member.
    @inline(__always)
    mutating func forEachMember(
        _ read: (inout JSONLineScanner, _ name: ArraySlice<UInt8>) throws(Failure) -> Void
    ) throws(Failure) {
        try expect("{")
        if take("}") { return }
        repeat {
            skipSpace()
            let name = try string()
            try expect(":")
            skipSpace()
            try read(&self, name)
        } while take(",")
        try expect("}")
    }

    /// Reads an array; `read` must read or skip each element.
    mutating func forEachElement(_ read: (inout JSONLineScanner) throws(Failure) -> Void) throws(Failure) {
        try expect("[")
        if take("]") { return }
        repeat {
            skipSpace()
            try read(&self)
        } while take(",")
        try expect("]")
    }

    mutating func expectEnd() throws(Failure) {
        skipSpace()
        guard position == bytes.endIndex else { throw unexpected("nothing") }
    }

    var isAtString: Bool { peek() == UInt8(ascii: "\"") }
    /// Whether the next value, if it is valid, is `null`.
    var isAtNull: Bool { peek() == UInt8(ascii: "n") }

    /// Reads any value, and returns it as written.
    mutating func rawValue() throws(Failure) -> ArraySlice<UInt8> {
        let start = position
        try skipValue()
        return bytes[start..<position]
    }

    mutating func skipValue(depth: Int = 1) throws(Failure) {
        guard depth <= Self.depthMax else { throw Failure(what: "nested deeper than \(Self.depthMax)") }
        switch peek() {
        case UInt8(ascii: "\""):
            try openString()
            while try skipPlainText() { _ = try escape() }
        case UInt8(ascii: "{"):
            try forEachMember { (scanner, _) throws(Failure) in try scanner.skipValue(depth: depth + 1) }
        case UInt8(ascii: "["):
            try forEachElement { (scanner) throws(Failure) in try scanner.skipValue(depth: depth + 1) }
        default: try skipWord()
        }
    }

    /// A number, `true`, `false` or `null`.
    private mutating func skipWord() throws(Failure) {
        let start = position
        while position < bytes.endIndex, Self.isWordByte(bytes[position]) { position += 1 }
        let word = String(decoding: bytes[start..<position], as: UTF8.self)
        if UInt64(word) != nil, !word.hasPrefix("+") { return }
        if word == "true" || word == "false" || word == "null" { return }
        let digits = word.hasPrefix("-") ? word.dropFirst() : word[...]
        guard let first = digits.utf8.first, (0x30...0x39).contains(first), Double(word) != nil else {
            position = start
            throw unexpected("a value")
        }
    }

    private static func isWordByte(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "E"),
            UInt8(ascii: "+"), UInt8(ascii: "-"), UInt8(ascii: "."):
            true
        default: false
        }
    }

    /// Reads a string and resolves its escapes; a string without escapes is not copied.
    mutating func string() throws(Failure) -> ArraySlice<UInt8> {
        try openString()
        var start = position
        guard try skipPlainText() else { return bytes[start..<position - 1] }
        var text: [UInt8] = []
        repeat {
            text += bytes[start..<position - 1]
            UTF8.encode(try escape()) { text.append($0) }
            start = position
        } while try skipPlainText()
        text += bytes[start..<position - 1]
        return text[...]
    }

    private mutating func openString() throws(Failure) {
        guard isAtString else { throw unexpected("a string") }
        position += 1
    }

    /// Moves past the string's next backslash or its closing quote, and returns whether it was a backslash.
    private mutating func skipPlainText() throws(Failure) -> Bool {
        let (text, base) = (bytes, bytes.startIndex)
        let span = text.span
        for offset in position - base..<span.count {
            let byte = span[offset]
            guard byte < 0x20 || byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\") else { continue }
            guard byte >= 0x20 else { throw Failure(what: "a control character in a string") }
            position = base + offset + 1
            return byte == UInt8(ascii: "\\")
        }
        throw Failure(what: "a string is not closed")
    }

    /// Reads the rest of an escape, after its backslash.
    private mutating func escape() throws(Failure) -> Unicode.Scalar {
        guard let byte = peek() else { throw Failure(what: "a string is not closed") }
        position += 1
        switch byte {
        case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"): return Unicode.Scalar(byte)
        case UInt8(ascii: "b"): return "\u{8}"
        case UInt8(ascii: "f"): return "\u{c}"
        case UInt8(ascii: "n"): return "\n"
        case UInt8(ascii: "r"): return "\r"
        case UInt8(ascii: "t"): return "\t"
        case UInt8(ascii: "u"):
            var code = try fourDigits()
            if (0xd800..<0xdc00).contains(code) {
                guard take("\\"), take("u") else { throw Failure(what: "half a surrogate pair") }
                let low = try fourDigits()
                guard (0xdc00..<0xe000).contains(low) else { throw Failure(what: "half a surrogate pair") }
                code = 0x10000 + (code - 0xd800) << 10 + (low - 0xdc00)
            }
            guard let scalar = Unicode.Scalar(code) else { throw Failure(what: "half a surrogate pair") }
            return scalar
        default: throw Failure(what: "an unknown escape")
        }
    }

    private mutating func fourDigits() throws(Failure) -> UInt32 {
        var code: UInt32 = 0
        for _ in 0..<4 {
            let byte = peek() ?? 0
            switch byte {
            case UInt8(ascii: "0")...UInt8(ascii: "9"): code = code << 4 | UInt32(byte & 15)
            case UInt8(ascii: "a")...UInt8(ascii: "f"), UInt8(ascii: "A")...UInt8(ascii: "F"):
                code = code << 4 | UInt32(byte & 15 + 9)
            default: throw Failure(what: "\\u needs four hexadecimal digits")
            }
            position += 1
        }
        return code
    }

    private func peek() -> UInt8? { position < bytes.endIndex ? bytes[position] : nil }

    private mutating func skipSpace() {
        while let byte = peek(), byte == 0x20 || byte == 0x09 || byte == 0x0d || byte == 0x0a { position += 1 }
    }

    /// Consumes `token` if it comes next.
    ///
    /// Whitespace is skipped first, except for the tokens of a string escape.
    private mutating func take(_ token: Unicode.Scalar) -> Bool {
        if token != "\\" && token != "u" { skipSpace() }
        guard peek() == UInt8(ascii: token) else { return false }
        position += 1
        return true
    }

    private mutating func expect(_ token: Unicode.Scalar) throws(Failure) {
        guard take(token) else { throw unexpected("'\(token)'") }
    }

    private func unexpected(_ wanted: String) -> Failure {
        guard let byte = peek() else { return Failure(what: "the line ends where \(wanted) should be") }
        let shown = (0x20..<0x7f).contains(byte) ? "'\(Character(Unicode.Scalar(byte)))'" : "byte \(byte)"
        return Failure(what: "\(shown) at column \(position - bytes.startIndex + 1) where \(wanted) should be")
    }
}

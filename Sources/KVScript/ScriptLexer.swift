/// A word of the language or a sign.
enum ScriptWord: String, CaseIterable {
    case and, `break`, `do`, `else`, elseif, end, `false`, `for`, function, `if`, `in`, local, `nil`, not, or, `repeat`
    case `return`, then, `true`, until, `while`
    case plus = "+"
    case minus = "-"
    case star = "*"
    case slash = "/"
    case percent = "%"
    case caret = "^"
    case hash = "#"
    case same = "=="
    case different = "~="
    case less = "<"
    case lessOrSame = "<="
    case greater = ">"
    case greaterOrSame = ">="
    case assign = "="
    case openParenthesis = "("
    case closeParenthesis = ")"
    case openBrace = "{"
    case closeBrace = "}"
    case openBracket = "["
    case closeBracket = "]"
    case semicolon = ";"
    case colon = ":"
    case comma = ","
    case dot = "."
    case dots = ".."
    case ellipsis = "..."
}

/// What a script is made of.
enum ScriptToken: Equatable {
    case word(ScriptWord)
    case name([UInt8])
    case string([UInt8])
    case number(Double)
    case end
}

/// Cuts a script into tokens.
struct ScriptLexer {
    private let source: [UInt8]
    private var position = 0
    /// Where the newest token began.
    private var start = 0
    /// The line of what comes next, counted from 1.
    private(set) var line = 1

    private static let words = Dictionary(
        uniqueKeysWithValues: ScriptWord.allCases.map { (Array($0.rawValue.utf8), $0) }
    )

    init(_ source: [UInt8]) { self.source = source }

    /// The newest token as it was written, for errors.
    var shown: String {
        start >= source.count ? "<eof>" : String(decoding: source[start..<position].prefix(80), as: UTF8.self)
    }

    mutating func next() throws(ScriptSyntaxError) -> ScriptToken {
        try skip()
        start = position
        guard let byte = byte() else { return .end }
        if isLetter(byte) {
            while let next = self.byte(), isLetter(next) || isDigit(next) { position += 1 }
            let word = Array(source[start..<position])
            return Self.words[word].map { .word($0) } ?? .name(word)
        }
        if isDigit(byte) || (byte == UInt8(ascii: ".") && self.byte(1).map(isDigit) == true) { return try readNumber() }
        if byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "'") { return .string(try readString(until: byte)) }
        if let text = try readLongText() { return .string(text) }
        for count in [3, 2, 1] where position + count <= source.count {
            guard let word = Self.words[Array(source[position..<(position + count)])] else { continue }
            position += count
            return .word(word)
        }
        position += 1
        throw ScriptSyntaxError(line, "unexpected symbol near '\(shown)'")
    }

    private func byte(_ offset: Int = 0) -> UInt8? {
        position + offset < source.count ? source[position + offset] : nil
    }

    private func isDigit(_ byte: UInt8) -> Bool { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte) }

    private func isLetter(_ byte: UInt8) -> Bool {
        (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte | 0x20) || byte == UInt8(ascii: "_")
    }

    /// Skips space and comments.
    private mutating func skip() throws(ScriptSyntaxError) {
        while let byte = byte() {
            if isSpace(byte) {
                if byte == 0x0a { line += 1 }
                position += 1
            } else if byte == UInt8(ascii: "-"), self.byte(1) == byte {
                position += 2
                start = position
                if try readLongText() != nil { continue }
                while let byte = self.byte(), byte != 0x0a { position += 1 }
            } else {
                return
            }
        }
    }

    private mutating func readNumber() throws(ScriptSyntaxError) -> ScriptToken {
        // As Lua 5.1 does: `1e2..x` joins, `1..x` is malformed.
        while let byte = byte(), isDigit(byte) || byte == UInt8(ascii: ".") { position += 1 }
        if let byte = byte(), byte | 0x20 == UInt8(ascii: "e") {
            position += 1
            if let sign = self.byte(), sign == UInt8(ascii: "+") || sign == UInt8(ascii: "-") { position += 1 }
        }
        while let byte = byte(), isDigit(byte) || isLetter(byte) { position += 1 }
        guard let number = NumberText.read(Array(source[start..<position])) else {
            throw ScriptSyntaxError(line, "malformed number near '\(shown)'")
        }
        return .number(number)
    }

    private mutating func readString(until quote: UInt8) throws(ScriptSyntaxError) -> [UInt8] {
        var text: [UInt8] = []
        position += 1
        while let byte = byte() {
            position += 1
            switch byte {
            case quote: return text
            case 0x0a: throw ScriptSyntaxError(line, "unfinished string near '\(shown.dropLast())'")
            case UInt8(ascii: "\\"): try readEscape(into: &text)
            default: text.append(byte)
            }
        }
        throw ScriptSyntaxError(line, "unfinished string near '<eof>'")
    }

    private mutating func readEscape(into text: inout [UInt8]) throws(ScriptSyntaxError) {
        guard let byte = byte() else { throw ScriptSyntaxError(line, "unfinished string near '<eof>'") }
        position += 1
        switch byte {
        case UInt8(ascii: "a"): text.append(0x07)
        case UInt8(ascii: "b"): text.append(0x08)
        case UInt8(ascii: "f"): text.append(0x0c)
        case UInt8(ascii: "n"): text.append(0x0a)
        case UInt8(ascii: "r"): text.append(0x0d)
        case UInt8(ascii: "t"): text.append(0x09)
        case UInt8(ascii: "v"): text.append(0x0b)
        case 0x0a:
            line += 1
            text.append(byte)
        case let digit where isDigit(digit):
            var number = Int(digit - UInt8(ascii: "0"))
            for _ in 0..<2 {
                guard let next = self.byte(), isDigit(next) else { break }
                number = number * 10 + Int(next - UInt8(ascii: "0"))
                position += 1
            }
            guard let byte = UInt8(exactly: number) else {
                throw ScriptSyntaxError(line, "escape sequence too large near '\(shown)'")
            }
            text.append(byte)
        default: text.append(byte)
        }
    }

    /// Reads `[[…]]` or `[==[…]==]`; nil, and nothing is read, where none begins here.
    private mutating func readLongText() throws(ScriptSyntaxError) -> [UInt8]? {
        guard byte() == UInt8(ascii: "[") else { return nil }
        var level = 0
        while byte(1 + level) == UInt8(ascii: "=") { level += 1 }
        guard byte(1 + level) == UInt8(ascii: "[") else { return nil }
        position += 2 + level
        if byte() == 0x0a {
            line += 1
            position += 1
        }
        let end = [UInt8(ascii: "]")] + Array(repeating: UInt8(ascii: "="), count: level) + [UInt8(ascii: "]")]
        var text: [UInt8] = []
        while let byte = byte() {
            if byte == end[0], source[position...].starts(with: end) {
                position += end.count
                return text
            }
            if byte == 0x0a { line += 1 }
            text.append(byte)
            position += 1
        }
        throw ScriptSyntaxError(line, "unfinished long string near '<eof>'")
    }
}

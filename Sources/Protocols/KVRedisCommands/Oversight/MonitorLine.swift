import KVBase

/// Formats a command for MONITOR: `+1700000000.123000 [0 127.0.0.1:50000] "set" "a" "1"`.
enum MonitorLine {
    /// The maximum number of argument bytes in one line.
    ///
    /// A truncated line reports how many bytes were omitted.
    static let argumentBytesMax = 16 << 10
    private static let hexDigits = Array("0123456789abcdef".utf8)

    /// Formats a line; `uploadLength` recognizes the references to uploads, which contain a secret.
    static func make(
        _ arguments: Arguments,
        at milliseconds: UInt64,
        _ database: Database,
        from source: String,
        uploadLength: (UnsafeRawBufferPointer) -> Int?
    ) -> [UInt8] {
        let fraction = String(1_000 + milliseconds % 1_000).dropFirst()
        var line = Array("+\(milliseconds / 1_000).\(fraction)000 [\(database.number) \(source)]".utf8)
        let secrets = secrets(in: arguments)
        var room = argumentBytesMax
        for index in 0..<arguments.count {
            guard room > 0 else {
                line += " \"... (\(arguments.count - index) more arguments)\"".utf8
                break
            }
            line += " \"".utf8
            if secrets.contains(index) {
                line += "(redacted)".utf8
            } else if let length = uploadLength(arguments[index]) {
                line += "... (\(length) more bytes)".utf8
            } else {
                for byte in arguments[index].prefix(room) { append(byte, to: &line) }
                if arguments[index].count > room { line += "... (\(arguments[index].count - room) more bytes)".utf8 }
            }
            line.append(UInt8(ascii: "\""))
            room -= max(1, arguments[index].count)
        }
        return line + "\r\n".utf8
    }

    /// The positions of the arguments after the word AUTH, which may contain a user name or password.
    private static func secrets(in arguments: Arguments) -> Range<Int> {
        let candidates = 0..<(arguments.matches(0, "HELLO") ? arguments.count : 1)
        return (candidates.first { arguments.matches($0, "AUTH") }.map { $0 + 1 } ?? arguments.count)..<arguments.count
    }

    private static func append(_ byte: UInt8, to line: inout [UInt8]) {
        switch byte {
        case UInt8(ascii: "\""), UInt8(ascii: "\\"): line += [UInt8(ascii: "\\"), byte]
        case 0x20...0x7e: line.append(byte)
        case 0x07: line += "\\a".utf8
        case 0x08: line += "\\b".utf8
        case 0x09: line += "\\t".utf8
        case 0x0a: line += "\\n".utf8
        case 0x0d: line += "\\r".utf8
        default:
            line.append(contentsOf: "\\x".utf8)
            line.append(hexDigits[Int(byte >> 4)])
            line.append(hexDigits[Int(byte & 15)])
        }
    }
}

import KVService

/// Reads this server's own RESP3 output back into values.
struct ReplyReader {
    /// Scripts can nest tables more deeply than a reader should recurse.
    static let depthMax = 64

    private var rest: ArraySlice<UInt8>

    /// All replies in `bytes`; nil if one is incomplete, malformed or nested too deeply.
    static func replies(in bytes: [UInt8]) -> [CommandReply]? {
        var reader = ReplyReader(rest: bytes[...])
        var replies: [CommandReply] = []
        while !reader.rest.isEmpty {
            guard let reply = reader.read(depth: 0) else { return nil }
            replies.append(reply)
        }
        return replies
    }

    private mutating func read(depth: Int) -> CommandReply? {
        guard depth <= Self.depthMax, let mark = rest.popFirst(), let end = rest.firstIndex(of: UInt8(ascii: "\r")),
            let line = take(end - rest.startIndex).map({ String(decoding: $0, as: UTF8.self) })
        else { return nil }
        switch Unicode.Scalar(mark) {
        case "+": return .status(line)
        case "-": return .error(line)
        case ":", ",", "(": return .number(line)
        case "#": return .boolean(line == "t")
        case "_": return .null
        case "$" where line == "-1", "*" where line == "-1": return .null
        case "$": return Int(line).flatMap { take($0) }.map { .bytes(Array($0)) }
        // Verbatim text begins with its format, such as "txt:".
        case "=": return Int(line).flatMap { take($0) }.map { .bytes(Array($0.dropFirst(4))) }
        case "*", "~": return UInt32(line).flatMap { read(count: Int($0), depth: depth) }.map { .array($0) }
        case "%": return UInt32(line).flatMap { read(count: 2 * Int($0), depth: depth) }.map { .map($0) }
        default: return nil
        }
    }

    private mutating func read(count: Int, depth: Int) -> [CommandReply]? {
        var elements: [CommandReply] = []
        for _ in 0..<count {
            guard let element = read(depth: depth + 1) else { return nil }
            elements.append(element)
        }
        return elements
    }

    /// Takes so many bytes and the line break after them.
    private mutating func take(_ count: Int) -> ArraySlice<UInt8>? {
        guard count >= 0, rest.dropFirst(count).starts(with: "\r\n".utf8) else { return nil }
        defer { rest = rest.dropFirst(count + 2) }
        return rest.prefix(count)
    }
}

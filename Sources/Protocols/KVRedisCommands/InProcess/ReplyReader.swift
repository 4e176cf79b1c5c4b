import KVRESPReader
import KVService
import NIOCore

/// Reads this server's own RESP3 output back into values.
struct ReplyReader {
    /// Limits recursion, because a script can return very deeply nested tables.
    static let depthMax = 64

    /// All replies in `bytes`; nil if one is incomplete, malformed or nested too deeply.
    static func replies(in bytes: [UInt8]) -> [CommandReply]? {
        var reader = RESPReader(.init(lineBytesMax: bytes.count, stringBytesMax: bytes.count, depthMax: depthMax))
        var buffer = ByteBuffer(bytes: bytes)
        var replies: [CommandReply] = []
        while buffer.readableBytes > 0 {
            guard let reply = try? reader.next(&buffer) else { return nil }
            // Pushes are invalid here, because every reply must belong to a command.
            if case .push = reply { return nil }
            replies.append(converted(reply))
        }
        return replies
    }

    private static func converted(_ reply: RESPReply) -> CommandReply {
        switch reply {
        case .null: .null
        case .simple(let text): .status(text)
        case .error(let text): .error(text)
        case .integer(let number): .number(String(number))
        case .double(let text), .bigNumber(let text): .number(text)
        case .boolean(let flag): .boolean(flag)
        case .bulk(let bytes): .bytes(bytes)
        case .array(let elements), .push(let elements): .array(elements.map(converted))
        case .map(let elements): .map(elements.map(converted))
        }
    }
}

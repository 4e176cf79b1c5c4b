/// A reply of the Redis protocol, RESP2 or RESP3.
public indirect enum RESPValue: Equatable, Sendable {
    /// `+OK`: a short text.
    case simple(String)
    /// An error reply (`-ERR …` or a RESP3 blob error), split into its first word and the remaining text.
    case error(code: String, message: String)
    /// `:1`: a 64-bit number.
    case integer(Int64)
    /// A bulk string, such as `$3`.
    ///
    /// A RESP3 verbatim string also uses this case, without its format prefix.
    case bulk([UInt8])
    /// A null: `_` in RESP3, or `$-1` or `*-1` in RESP2.
    case null
    /// A Boolean: `#t` or `#f`.
    case boolean(Bool)
    /// A floating-point number, such as `,1.5`.
    case double(Double)
    /// `(123…`: a number of any length, as text.
    case bigNumber(String)
    /// An array (`*2`) or a RESP3 set (`~2`).
    case array([RESPValue])
    /// `%2`: keys and values in order.
    case map([RESPPair])
    /// `>2`: an out-of-band message, which does not answer a request.
    case push([RESPValue])

    /// The bytes of a bulk or simple string; nil for other types.
    public var bytes: [UInt8]? {
        switch self {
        case .bulk(let bytes): bytes
        case .simple(let text): Array(text.utf8)
        default: nil
        }
    }
}

/// A key and its value in a RESP3 map.
public struct RESPPair: Equatable, Sendable {
    /// The key.
    public let key: RESPValue
    /// The value.
    public let value: RESPValue

    /// Creates a pair.
    public init(key: RESPValue, value: RESPValue) {
        self.key = key
        self.value = value
    }
}

/// How a peer broke the Redis protocol.
public enum RESPError: Error, Equatable, Sendable {
    /// A reply starts with an unknown type byte.
    case unknownType(UInt8)
    /// A header contains an invalid number.
    case badNumber(String)
    /// The bytes after a bulk string are not CR LF.
    case missingTerminator
    /// A line, bulk string, aggregate or reply exceeds its size limit; the associated string says which one.
    case tooLong(String)
    /// Aggregates are nested deeper than the limit.
    case tooDeep(Int)
    /// A reply arrived that no request waits for.
    case unexpectedReply
}

extension RESPError: CustomStringConvertible {
    /// A human-readable message.
    public var description: String {
        switch self {
        // 0x15 starts a TLS alert, which a TLS listener sends in response to plaintext.
        case .unknownType(0x15): "the node uses TLS but the client does not; give its CA certificate (kvctl: --ca FILE)"
        case .unknownType(let byte):
            "a reply begins with the byte \(byte), which is invalid in the Redis protocol; is this the node's RESP port?"
        case .badNumber(let text): "expected a number, found '\(text)'"
        case .missingTerminator: "a string or line is not terminated by CRLF"
        case .tooLong(let what): "too long: \(what)"
        case .tooDeep(let depth): "replies are nested deeper than \(depth)"
        case .unexpectedReply: "received a reply without a request"
        }
    }
}

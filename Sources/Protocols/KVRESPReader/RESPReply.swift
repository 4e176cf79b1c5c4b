/// A RESP2 or RESP3 reply as it was sent.
///
/// Doubles and big numbers stay unchecked text, so that a caller can pass them on unchanged.
package enum RESPReply: Equatable, Sendable {
    case null
    case simple(String)
    /// A simple error or a blob error.
    case error(String)
    case integer(Int64)
    case double(String)
    case bigNumber(String)
    case boolean(Bool)
    /// A bulk string, or a verbatim string without its format prefix.
    case bulk([UInt8])
    /// An array or a set.
    case array([RESPReply])
    /// Alternating keys and values.
    case map([RESPReply])
    case push([RESPReply])
}

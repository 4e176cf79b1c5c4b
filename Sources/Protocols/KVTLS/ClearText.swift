import KVListening
import NIOCore

/// Tells a plaintext client that the port requires TLS.
///
/// The error uses the client's own protocol, because the client could not read a TLS alert.
enum ClearText {
    static let reason = "this port speaks TLS: connect with TLS (https://, redis-cli --tls, kvctl --ca)"
    /// The failure of a connection that gets no answer.
    static let error = TLSError("the other side sent plaintext, but this port requires TLS")

    /// Whether a connection's first byte starts a TLS handshake record.
    static func isTLS(_ first: UInt8) -> Bool { first == 0x16 }

    /// The error response for a client's first bytes; nil if their protocol is unknown.
    static func answer(to bytes: ByteBuffer) -> ByteBuffer? {
        let text = String(decoding: bytes.readableBytesView.prefix(4_096), as: UTF8.self)
        // HTTP/2 clients get this HTTP/1 response too, because an HTTP/2 one makes gRPC clients reconnect without
        // backoff.
        if text.prefix(while: { !$0.isNewline }).contains(" HTTP/") {
            let body = #"{"code":"bad_request","message":"\#(reason)","retryable":false}"# + "\n"
            return ByteBuffer(string: httpRefusal(body, contentType: "application/json"))
        }
        guard let first = text.first, first == "*" || first.isASCII && first.isLetter else { return nil }
        return ByteBuffer(string: "-ERR \(reason)\r\n")
    }
}

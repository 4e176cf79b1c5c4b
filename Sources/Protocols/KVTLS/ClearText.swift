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

/// Detects plaintext clients on a TLS port, and removes itself if the first bytes are TLS.
///
/// It precedes the TLS handler. Use it only on the channel's event loop.
final class FirstBytes: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let onPlaintext: () -> Void
    /// Whether any byte has arrived; health checks of load balancers connect and close without sending.
    private var hasHeard = false
    private var isRefused = false
    /// True if the client sent nothing or was already refused; its disconnect is then not reported as an error.
    var isSettled: Bool { !hasHeard || isRefused }

    init(onPlaintext: @escaping () -> Void) { self.onPlaintext = onPlaintext }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = Self.unwrapInboundIn(data)
        guard !isRefused else { return }
        hasHeard = true
        guard let first = bytes.readableBytesView.first, !ClearText.isTLS(first) else {
            context.fireChannelRead(data)
            return context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
        }
        isRefused = true
        onPlaintext()
        guard let answer = ClearText.answer(to: bytes) else {
            context.fireErrorCaught(ClearText.error)
            return context.close(promise: nil)
        }
        // Close only the output, because a full close with unread input would discard the response. `HandshakeWatch`
        // closes the connection later.
        context.writeAndFlush(Self.wrapOutboundOut(answer)).assumeIsolated().whenComplete { _ in
            context.close(mode: .output, promise: nil)
        }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        if isRefused { context.read() } else { context.fireChannelReadComplete() }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if isRefused || !hasHeard, event as? ChannelEvent == .inputClosed { return context.close(promise: nil) }
        context.fireUserInboundEventTriggered(event)
    }
}

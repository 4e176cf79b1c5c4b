import KVListening
import NIOCore

/// What a client that speaks in the clear is told on a port that speaks TLS, in its own protocol; TLS's own complaint is nothing that it can read.
enum ClearText {
    static let reason = "this port speaks TLS: connect with TLS (https://, redis-cli --tls, kvctl --ca)"

    /// Whether a connection that begins so speaks TLS: its first record is a handshake.
    static func isTLS(_ first: UInt8) -> Bool { first == 0x16 }

    /// The answer to the first bytes of a client; nil where they are of no protocol that is spoken here.
    static func answer(to bytes: ByteBuffer) -> ByteBuffer? {
        let text = String(decoding: bytes.readableBytesView.prefix(4_096), as: UTF8.self)
        // HTTP/2 begins with such a line, too. Answered in HTTP/2, gRPC's clients would take the connection for made, and connect again without a pause.
        if text.prefix(while: { !$0.isNewline }).contains(" HTTP/") {
            let body = #"{"code":"bad_request","message":"\#(reason)","retryable":false}"# + "\n"
            return ByteBuffer(string: httpRefusal(body, contentType: "application/json"))
        }
        guard let first = text.first, first == "*" || first.isASCII && first.isLetter else { return nil }
        return ByteBuffer(string: "-ERR \(reason)\r\n")
    }
}

/// Looks at the first bytes on a port that speaks TLS, and goes when they are TLS's.
///
/// It stands before TLS. On its channel's event loop only.
final class FirstBytes: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let answers: Bool
    /// Whether anything came: the checks of load balancers connect and close.
    private var hasHeard = false
    private var isRefused = false
    /// Whether nothing is left to say where the connection ends before a handshake.
    var isSettled: Bool { !hasHeard || isRefused }

    /// A handler that answers clients in the clear; where it does not, those behind it are told.
    init(answers: Bool) { self.answers = answers }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = Self.unwrapInboundIn(data)
        guard !isRefused else { return }
        hasHeard = true
        guard let first = bytes.readableBytesView.first, !ClearText.isTLS(first) else {
            context.fireChannelRead(data)
            return context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
        }
        isRefused = true
        guard answers, let answer = ClearText.answer(to: bytes) else {
            context.fireErrorCaught(TLSError("the other side sent plaintext, but this port requires TLS"))
            return context.close(promise: nil)
        }
        // What the client still sends is read, or the system would drop the answer; `HandshakeWatch` ends that.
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

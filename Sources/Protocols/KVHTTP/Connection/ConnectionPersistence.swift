import NIOCore
import NIOHTTP1

/// Decides on keep-alive from a request's version and `Connection` header, and normalizes both for later handlers.
///
/// An HTTP/1.0 client such as ApacheBench reads until the connection closes, unless it asks for keep-alive and the
/// response confirms that. Its `Expect` header is ignored (RFC 9110, 10.1.1).
///
/// The connection closes after a `CONNECT`, because the decoder would buffer all later input without parsing it. An
/// `Upgrade` offer is ignored.
///
/// Use it only on the channel's event loop.
final class ConnectionPersistence: ChannelDuplexHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias InboundOut = HTTPServerRequestPart
    typealias OutboundIn = HTTPServerResponsePart
    typealias OutboundOut = HTTPServerResponsePart

    /// The `Connection` value for each pending response, in order; nil if it needs none.
    private var words: CircularBuffer<String?> = []
    /// Whether the last request used HTTP/1.0.
    private var isOldClient = false
    /// Whether the current request demands a switch to another protocol.
    private var wantsOther = false
    /// Whether reading has stopped for good.
    private var isDeaf = false

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard case .head(var head) = Self.unwrapInboundIn(data) else {
            if case .end = Self.unwrapInboundIn(data), wantsOther { isDeaf = true }
            return context.fireChannelRead(data)
        }
        wantsOther = head.protocolChange == .demanded
        isOldClient = head.version == .http1_0
        if isOldClient { head.headers.remove(name: "Expect") }
        if head.isKeepAlive, !wantsOther {
            words.append(head.version == .http1_1 ? nil : "keep-alive")
            return context.fireChannelRead(Self.wrapInboundOut(.head(head)))
        }
        words.append("close")
        head.headers.replaceOrAdd(name: "Connection", value: "close")
        context.fireChannelRead(Self.wrapInboundOut(.head(head)))
    }

    func read(context: ChannelHandlerContext) { if !isDeaf { context.read() } }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        switch Self.unwrapOutboundIn(data) {
        // Skips interim responses such as 100, because the final one still follows.
        case .head(var head) where head.status.code >= 200:
            // HTTP/1.0 clients do not support chunked encoding. Answering in HTTP/1.0 turns it off, and closing the
            // connection marks the end of the stream.
            if isOldClient, head.headers["Content-Type"] == [eventStreamType] { head.version = .http1_0 }
            if let word = words.popFirst() ?? nil, !head.headers.contains(name: "Connection") {
                head.headers.add(name: "Connection", value: word)
            }
            return context.write(Self.wrapOutboundOut(.head(head)), promise: promise)
        case .end where isDeaf && words.isEmpty:
            // Close the connection here: reading has stopped, so the server would never notice the client
            // disconnecting.
            let isWritten = promise ?? context.eventLoop.makePromise()
            isWritten.futureResult.assumeIsolated().whenComplete { _ in context.close(promise: nil) }
            return context.writeAndFlush(data, promise: isWritten)
        default: break
        }
        context.write(data, promise: promise)
    }
}

import NIOCore
import NIOHTTP1

/// Knows after which answer a connection ends, by the request's version and the words in its `Connection` header.
///
/// What comes behind it sees neither the version nor more than one word. A client of HTTP/1.0 that does not ask for more reads until
/// the connection ends, as ApacheBench does; one that asks wants to be told that it stays.
///
/// A request that needs another protocol (`CONNECT`) gets the connection's last answer: the decoder takes what follows for the other protocol,
/// reads none of it and would keep all of it. An offer to change the protocol (`Upgrade`) is ignored.
///
/// A client of HTTP/1.0 knows no interim answers: its `Expect` is ignored too (RFC 9110, 10.1.1).
///
/// On its channel's event loop only.
final class ConnectionPersistence: ChannelDuplexHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias InboundOut = HTTPServerRequestPart
    typealias OutboundIn = HTTPServerResponsePart
    typealias OutboundOut = HTTPServerResponsePart

    /// What the answers to the requests that are under way say of the connection, in their order; nil where nothing needs saying.
    private var words: CircularBuffer<String?> = []
    /// Whether the last request was of HTTP/1.0.
    private var isOldClient = false
    /// Whether the request that is arriving needs another protocol.
    private var wantsOther = false
    /// Whether no more is read.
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
        // An interim answer, such as 100, is followed by the answer.
        case .head(var head) where head.status.code >= 200:
            // HTTP/1.0 has no chunks, and with that version the encoder makes none. The stream then ends with its connection.
            if isOldClient, head.headers["Content-Type"] == [EventStream.contentType] { head.version = .http1_0 }
            if let word = words.popFirst() ?? nil, !head.headers.contains(name: "Connection") {
                head.headers.add(name: "Connection", value: word)
            }
            return context.write(Self.wrapOutboundOut(.head(head)), promise: promise)
        case .end where isDeaf && words.isEmpty:
            // Nobody would hear the client close.
            let isWritten = promise ?? context.eventLoop.makePromise()
            isWritten.futureResult.assumeIsolated().whenComplete { _ in context.close(promise: nil) }
            return context.writeAndFlush(data, promise: isWritten)
        default: break
        }
        context.write(data, promise: promise)
    }
}

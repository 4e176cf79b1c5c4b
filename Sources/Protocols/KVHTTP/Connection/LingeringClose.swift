import HTTPTypes
import KVListening
import NIOCore
import NIOHTTPTypes

/// Drains the request before closing a connection after a `Connection: close` response, such as a 413.
///
/// Closing with unread input would reset the connection, and a client that is still sending would miss the response. So
/// input is discarded until the request ends or `patience` runs out.
///
/// Use it only on the channel's event loop.
final class LingeringClose: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPRequestPart
    typealias InboundOut = HTTPRequestPart
    typealias OutboundIn = HTTPResponsePart
    typealias OutboundOut = HTTPResponsePart

    private let patience: TimeAmount
    private var isRequestOpen = false
    private var isLast = false
    private var isLingering = false
    private var end: ConnectionTimer?

    init(patience: TimeAmount) { self.patience = patience }

    func handlerRemoved(context: ChannelHandlerContext) { end?.cancel() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch Self.unwrapInboundIn(data) {
        case .head: isRequestOpen = true
        case .body: break
        case .end: isRequestOpen = false
        }
        if !isLingering { return context.fireChannelRead(data) }
        if !isRequestOpen { context.close(promise: nil) }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        if isLingering { context.read() } else { context.fireChannelReadComplete() }
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        switch Self.unwrapOutboundIn(data) {
        case .head(let head): isLast = head.headerFields[.connection] == "close"
        case .body: break
        case .end:
            guard isLast else { break }
            context.writeAndFlush(data, promise: promise)
            return finish(context)
        }
        context.write(data, promise: promise)
    }

    private func finish(_ context: ChannelHandlerContext) {
        guard isRequestOpen else { return context.close(mode: .input, promise: nil) }
        isLingering = true
        let isOutputClosed = context.eventLoop.makePromise(of: Void.self)
        isOutputClosed.futureResult.assumeIsolated().whenFailure { _ in context.close(promise: nil) }
        context.close(mode: .output, promise: isOutputClosed)
        guard context.channel.isActive else { return }
        end = ConnectionTimer(on: context.eventLoop, in: patience) { context.close(promise: nil) }
        context.read()
    }
}

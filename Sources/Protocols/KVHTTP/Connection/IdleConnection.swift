import KVListening
import NIOCore
import NIOHTTP1

/// Closes connections that are idle or have a stalled request, but never while the client waits for a response.
///
/// If another handler closes the connection, the close is delayed until all responses are sent. `StalledReader` ends
/// that delay if the client stops reading. `PlainRequestHandler` bypasses both handlers, and notifies them directly.
///
/// Use it only on the channel's event loop.
final class IdleConnection: ChannelDuplexHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias InboundOut = HTTPServerRequestPart
    typealias OutboundIn = HTTPServerResponsePart
    typealias OutboundOut = HTTPServerResponsePart

    /// How long a connection may stay idle between requests.
    private let idleTimeout: TimeAmount
    /// How long a new connection may stay silent before its first request.
    private let silenceTimeout: TimeAmount
    /// The timeout while a request is being received; also the maximum interval between timeout checks.
    private let requestTimeout: TimeAmount
    private var lastActivity = NIODeadline.now()
    /// The number of requests whose responses are not fully sent.
    private var unanswered = 0
    /// The number of responses that are written but not fully sent.
    private var leaving = 0
    /// The close requests that are postponed until all written responses have been sent.
    private var closes: [(mode: CloseMode, promise: EventLoopPromise<Void>?)] = []
    /// Whether a request is partly received.
    private var isRequestOpen = false
    /// When the first bytes of an incomplete request head arrived.
    private var headBeganAt: NIODeadline?
    private var hasAnswered = false
    private var look: ConnectionTimer?
    private var context: ChannelHandlerContext?

    init(_ settings: HTTPSettings) {
        idleTimeout = TimeAmount(settings.idleTimeout)
        silenceTimeout = min(idleTimeout, TimeAmount(settings.silenceTimeout))
        requestTimeout = min(idleTimeout, TimeAmount(settings.requestTimeout))
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        lastActivity = context.eventLoop.now
        lookLater(context, requestTimeout)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        look?.cancel()
        self.context = nil
    }

    /// Records that part of a request head has arrived.
    func headBegan() { if headBeganAt == nil, !isRequestOpen { headBeganAt = context?.eventLoop.now } }

    /// Records a complete request that bypassed this handler.
    func requestCame() {
        headBeganAt = nil
        unanswered += 1
    }

    /// Undoes `requestCame`, because the request will pass through this handler after all.
    func requestWasPassedOn() { unanswered -= 1 }

    /// Records that the oldest pending response was written; `hasLeft` completes once it is sent.
    func answerLeaves(_ hasLeft: EventLoopPromise<Void>) {
        leaving += 1
        hasLeft.futureResult.assumeIsolated().whenComplete { [self] _ in
            leaving -= 1
            hasAnswered = true
            unanswered = max(0, unanswered - 1)
            guard let context else { return }
            lastActivity = context.eventLoop.now
            guard leaving == 0, !closes.isEmpty else { return }
            let waiting = closes
            closes = []
            for close in waiting { context.close(mode: close.mode, promise: close.promise) }
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch Self.unwrapInboundIn(data) {
        case .head:
            headBeganAt = nil
            isRequestOpen = true
            unanswered += 1
        case .body: break
        case .end: isRequestOpen = false
        }
        lastActivity = context.eventLoop.now
        context.fireChannelRead(data)
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard case .end = Self.unwrapOutboundIn(data) else { return context.write(data, promise: promise) }
        let hasLeft = promise ?? context.eventLoop.makePromise()
        answerLeaves(hasLeft)
        context.write(data, promise: hasLeft)
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        if mode == .input || leaving == 0 {
            context.close(mode: mode, promise: promise)
        } else {
            closes.append((mode, promise))
        }
    }

    /// The time at which the connection will be closed if it stays idle; nil while the client waits for a response.
    private var end: NIODeadline? {
        if unanswered > 0, !isRequestOpen { return nil }
        if let headBeganAt { return headBeganAt + requestTimeout }
        if isRequestOpen { return lastActivity + requestTimeout }
        return lastActivity + (hasAnswered ? idleTimeout : silenceTimeout)
    }

    private func lookLater(_ context: ChannelHandlerContext, _ time: TimeAmount) {
        look = ConnectionTimer(on: context.eventLoop, in: time) { [self] in
            let left = end.map { $0 - context.eventLoop.now } ?? requestTimeout
            if left > .zero { lookLater(context, min(left, requestTimeout)) } else { context.close(promise: nil) }
        }
    }
}

import NIOCore
import NIOHTTP1

/// Closes a connection on which nothing came or went for a while, and sooner where a request has begun and does not go on, unless its client waits
/// for an answer; and lets nobody else close it before an answer has left: a long one would be cut off.
///
/// `StalledReader`, in front, ends that where the client does not read. What `PlainRequestHandler` answers passes neither: it tells both.
///
/// On its channel's event loop only.
final class IdleConnection: ChannelDuplexHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias InboundOut = HTTPServerRequestPart
    typealias OutboundIn = HTTPServerResponsePart
    typealias OutboundOut = HTTPServerResponsePart

    /// Between requests.
    private let idleTimeout: TimeAmount
    /// Before the first one.
    private let silenceTimeout: TimeAmount
    /// Within one.
    ///
    /// No connection is looked at less often.
    private let requestTimeout: TimeAmount
    private var lastActivity = NIODeadline.now()
    /// Requests whose answers have not left.
    private var unanswered = 0
    /// Answers that were written and have not left.
    private var leaving = 0
    /// What waits for them.
    private var closes: [(mode: CloseMode, promise: EventLoopPromise<Void>?)] = []
    /// Whether a request is arriving: its client is to get on with it.
    private var isRequestOpen = false
    /// Since when a head is arriving.
    private var headBeganAt: NIODeadline?
    private var hasAnswered = false
    private var look: Scheduled<Void>?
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

    /// Bytes came that are not yet a request's head.
    func headBegan() { if headBeganAt == nil, !isRequestOpen { headBeganAt = context?.eventLoop.now } }

    /// All of a request has come, past this handler.
    func requestCame() {
        headBeganAt = nil
        unanswered += 1
    }

    /// The answer to the oldest request that waits for one is written; `hasLeft` is kept when it has left.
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

    /// When the connection closes if nothing happens; nil while its client waits for an answer.
    private var end: NIODeadline? {
        if unanswered > 0, !isRequestOpen { return nil }
        if let headBeganAt { return headBeganAt + requestTimeout }
        if isRequestOpen { return lastActivity + requestTimeout }
        return lastActivity + (hasAnswered ? idleTimeout : silenceTimeout)
    }

    private func lookLater(_ context: ChannelHandlerContext, _ time: TimeAmount) {
        look = context.eventLoop.assumeIsolated().scheduleTask(in: time) { [self] in
            let left = end.map { $0 - context.eventLoop.now } ?? requestTimeout
            if left > .zero { lookLater(context, min(left, requestTimeout)) } else { context.close(promise: nil) }
        }
    }
}

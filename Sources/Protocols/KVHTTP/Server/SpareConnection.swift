import KVListening
import KVRequests
import KVTelemetry
import NIOCore
import NIOHTTP1

/// Holds back the input of a connection beyond the limit, unless it starts with a probe or an administrator's request.
///
/// Such a request is served immediately, and then its connection is closed to free the spare place.
///
/// SENDABLE: used only on the channel's event loop; `admit` and `drop` switch to it.
final class SpareConnection: ChannelDuplexHandler, @unchecked Sendable {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = NIOAny

    private enum State { case undecided, waiting, served, dropped }

    /// This much of a request line is enough to recognize its route.
    private static let startBytes = 64
    private static let operatorPaths = Endpoint.openPaths.union([
        "/", "/metrics", "/status", "/v1/login", "/v1/overview", "/v1/traffic", "/v1/events",
    ])
    private static let refusal = HTTPFailure(
        ServiceError(.overloaded, "the node has reached limits.connections; try again or use another node")
    )

    private let loop: any EventLoop
    private let bound: ConnectionBound
    private let metrics: HTTPMetrics
    private let lastRequest = LastRequest()
    private var context: ChannelHandlerContext?
    private var state = State.undecided
    private var held = ByteBuffer()
    private var isInputClosed = false

    init(on loop: any EventLoop, _ bound: ConnectionBound, _ metrics: HTTPMetrics) {
        (self.loop, self.bound, self.metrics) = (loop, bound, metrics)
    }

    func install(on channel: any Channel) throws {
        let pipeline = channel.pipeline.syncOperations
        try pipeline.addHandler(self, position: .before(pipeline.handler(type: HTTPResponseEncoder.self)))
        try pipeline.addHandler(lastRequest, position: .before(pipeline.handler(type: PlainRequestHandler.self)))
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard state != .served else { return context.fireChannelRead(data) }
        guard state != .dropped else { return }
        held.writeImmutableBuffer(Self.unwrapInboundIn(data))
        let start = held.readableBytesView.prefix(Self.startBytes)
        guard state == .undecided, start.count == Self.startBytes || start.contains(UInt8(ascii: "\n")) else { return }
        state = .waiting
        guard Self.isForOperators(String(decoding: start, as: UTF8.self)) else { return }
        bound.noteOperator(self)
        lastRequest.isOn = true
        serve()
    }

    func read(context: ChannelHandlerContext) { if state != .waiting { context.read() } }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard state == .waiting, event as? ChannelEvent == .inputClosed else {
            return context.fireUserInboundEventTriggered(event)
        }
        isInputClosed = true
    }

    /// Makes this an ordinary connection.
    func admit() { loop.execute { [self] in if state != .served { serve() } } }

    /// Closes the connection, and tells a waiting client why.
    func drop() {
        loop.execute { [self] in
            metrics.reject(Self.refusal.code)
            if exchange(&state, with: .dropped) == .waiting {
                let body = Self.refusal.json(requestID: RequestID.make()) + "\n"
                let text = httpRefusal(body, contentType: "application/json", status: "429 Too Many Requests")
                context?.writeAndFlush(NIOAny(IOData.byteBuffer(ByteBuffer(string: text))), promise: nil)
            }
            context?.close(promise: nil)
        }
    }

    private func serve() {
        state = .served
        guard let context, held.readableBytes > 0 else { return }
        context.fireChannelRead(Self.wrapInboundOut(exchange(&held, with: ByteBuffer())))
        context.fireChannelReadComplete()
        if isInputClosed { context.fireUserInboundEventTriggered(ChannelEvent.inputClosed) } else { context.read() }
    }

    private static func isForOperators(_ requestLine: String) -> Bool {
        let path = requestLine.drop { $0 != " " }.dropFirst().prefix { $0 != " " && $0 != "?" }
        return path.hasPrefix("/admin/") || path.hasPrefix("/console") || operatorPaths.contains(String(path))
    }
}

/// Makes the server close the connection after its response.
private final class LastRequest: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias InboundOut = HTTPServerRequestPart

    var isOn = false

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard isOn, case .head(var head) = Self.unwrapInboundIn(data) else { return context.fireChannelRead(data) }
        // The decoder must still learn of an upgrade, after which it stops.
        head.headers.replaceOrAdd(
            name: "Connection",
            value: head.protocolChange == .offered ? "close, upgrade" : "close"
        )
        context.fireChannelRead(Self.wrapInboundOut(.head(head)))
    }
}

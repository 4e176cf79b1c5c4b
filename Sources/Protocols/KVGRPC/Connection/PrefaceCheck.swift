import KVListening
import KVTelemetry
import NIOCore

/// Refuses clients that do not speak HTTP/2, which would otherwise hang without an error.
///
/// The handler sits between TLS and HTTP/2, and removes itself after the client's preface. Until then it holds back the
/// server's SETTINGS frame, so that an HTTP/1 client can read the refusal. Use it only on the channel's event loop.
final class PrefaceCheck: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private static let preface = Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8)
    private static let reason =
        "This port speaks gRPC over HTTP/2. For HTTP/1.1, use the address in the setting http.listen.\n"

    private let rejected: Counter
    private var received = ByteBuffer()
    private var held: [(data: NIOAny, promise: EventLoopPromise<Void>?)] = []
    private var isRefused = false
    private var isPassed = false

    init(_ rejected: Counter) { self.rejected = rejected }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if isPassed { return context.fireChannelRead(data) }
        guard !isRefused else { return }
        var bytes = Self.unwrapInboundIn(data)
        received.writeBuffer(&bytes)
        let matches = zip(received.readableBytesView, Self.preface).allSatisfy { $0 == $1 }
        guard matches else { return refuse(context) }
        guard received.readableBytes >= Self.preface.count else { return }
        let whole = received
        received = ByteBuffer()
        // Set the flag first, because the gRPC library may write its response before this handler is removed.
        isPassed = true
        release(context)
        context.fireChannelRead(Self.wrapInboundOut(whole))
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        if isPassed { return context.write(data, promise: promise) }
        held.append((data, promise))
    }

    func channelInactive(context: ChannelHandlerContext) {
        drop()
        context.fireChannelInactive()
    }

    func handlerRemoved(context: ChannelHandlerContext) { drop() }

    private func refuse(_ context: ChannelHandlerContext) {
        isRefused = true
        rejected.add()
        drop()
        // Input that starts with a capital letter may be HTTP/1. Other clients get no explanation.
        let isText = received.readableBytesView.first.map { (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains($0) }
        received = ByteBuffer()
        guard isText == true else { return context.close(promise: nil) }
        let written = context.writeAndFlush(Self.wrapOutboundOut(ByteBuffer(string: httpRefusal(Self.reason))))
        written.assumeIsolated().whenComplete { _ in context.close(promise: nil) }
    }

    private func release(_ context: ChannelHandlerContext) {
        let waiting = held
        held = []
        for one in waiting { context.write(one.data, promise: one.promise) }
        context.flush()
    }

    private func drop() {
        let waiting = held
        held = []
        for one in waiting { one.promise?.fail(ChannelError.ioOnClosedChannel) }
    }
}

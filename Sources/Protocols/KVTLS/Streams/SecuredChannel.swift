import KVListening
import KVSockets
import NIOCore
import NIOSSL

/// Adds TLS to a client's channel through a `SecuredStream`, so that all listeners follow the same rules.
///
/// The handlers above see the events of a plain socket. Use it only on the channel's event loop.
final class SecuredChannel: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// Shorter writes share a record.
    private static let gatheredBytesMax = 16 << 10

    /// How long a close waits for the client to close too.
    private static let lingerTime = TimeAmount.seconds(1)

    private let secure: (ChannelCarrier) -> SecuredStream
    /// Nil unless the handler is in an open channel.
    private var parts: (context: ChannelHandlerContext, carrier: ChannelCarrier, stream: SecuredStream)?
    private var gathered: ByteBuffer?
    private var unflushed: [EventLoopPromise<Void>] = []
    /// The promises that succeed when the channel has closed.
    private var closing: [EventLoopPromise<Void>] = []
    private var lingerTimer: ConnectionTimer?
    /// Whether plaintext has been passed on since the last `channelReadComplete`.
    private var hasDelivered = false
    /// Whether a handler has closed the input; further records are read and dropped.
    private var isInputClosed = false

    init(secure: @escaping (ChannelCarrier) -> SecuredStream) { self.secure = secure }

    /// The client's certificate, which is verified once the handlers above have received a byte.
    var peerCertificate: NIOSSLCertificate? { parts?.stream.peerCertificate }

    func handlerAdded(context: ChannelHandlerContext) {
        let carrier = ChannelCarrier(context)
        let stream = secure(carrier)
        parts = (context, carrier, stream)
        stream.open(for: self)
    }

    func handlerRemoved(context: ChannelHandlerContext) { end() }

    func channelInactive(context: ChannelHandlerContext) {
        end()
        context.fireChannelInactive()
    }

    private func end() {
        parts.take()?.carrier.end()
        gathered = nil
        lingerTimer.take()?.cancel()
        for promise in exchange(&unflushed, with: []) { promise.fail(ChannelError.ioOnClosedChannel) }
        for promise in exchange(&closing, with: []) { promise.succeed() }
    }

    // MARK: Input

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !isInputClosed, let parts else { return }
        parts.stream.streamReceived(Self.unwrapInboundIn(data))
        parts.carrier.flush()
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        // A handler that waits for plaintext does not ask for it a second time.
        if exchange(&hasDelivered, with: false) { context.fireChannelReadComplete() } else { context.read() }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard event as? ChannelEvent == .inputClosed else { return context.fireUserInboundEventTriggered(event) }
        parts?.stream.streamInputEnded()
    }

    // MARK: Output

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard let parts, parts.carrier.outputEnd == nil else {
            promise?.fail(parts == nil ? ChannelError.ioOnClosedChannel : .outputClosed)
            return
        }
        if let promise { unflushed.append(promise) }
        let bytes = Self.unwrapOutboundIn(data)
        if bytes.readableBytes + (gathered?.readableBytes ?? 0) > Self.gatheredBytesMax { encryptGathered() }
        gathered.setOrWriteImmutableBuffer(bytes)
    }

    func flush(context: ChannelHandlerContext) {
        encryptGathered()
        guard let carrier = parts?.carrier else { return }
        for promise in exchange(&unflushed, with: []) { carrier.confirm(promise) }
        carrier.flush()
    }

    private func encryptGathered() {
        if let bytes = gathered.take(), bytes.readableBytes > 0 { parts?.stream.send(bytes) }
    }

    // MARK: Closing

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        guard let parts else { return context.close(mode: mode, promise: promise) }
        switch mode {
        case .all:
            if let promise { closing.append(promise) }
            linger(context, parts.carrier, parts.stream)
        case .output:
            flush(context: context)
            parts.stream.closeOutput()
            // During the handshake, the output ends later.
            (parts.carrier.outputEnd ?? context.channel.closeFuture).cascade(to: promise)
        case .input:
            // The socket keeps reading, because closing it with an unread `close_notify` would discard the answer.
            isInputClosed = true
            parts.stream.streamInputEnded()
            context.read()
            promise?.succeed()
        }
    }

    /// Ends the output, and drops input for a while; a close with unread input would discard the end of the output.
    private func linger(_ context: ChannelHandlerContext, _ carrier: ChannelCarrier, _ stream: SecuredStream) {
        guard lingerTimer == nil else { return }
        isInputClosed = true
        stream.closeOutput()
        // During the handshake, there is no output to wait for.
        guard carrier.outputEnd != nil else { return stream.close() }
        guard parts != nil else { return }
        lingerTimer = ConnectionTimer(on: context.eventLoop, in: Self.lingerTime) { carrier.close() }
        context.read()
    }
}

extension SecuredChannel: ByteStreamOwner {
    func streamReceived(_ bytes: ByteBuffer) {
        hasDelivered = true
        parts?.context.fireChannelRead(Self.wrapInboundOut(bytes.compacted))
    }

    func streamInputEnded() {
        guard let parts else { return }
        if exchange(&hasDelivered, with: false) { parts.context.fireChannelReadComplete() }
        guard self.parts != nil else { return }
        let staysOpen =
            isInputClosed || (try? parts.context.channel.syncOptions?.getOption(.allowRemoteHalfClosure)) == true
        if staysOpen {
            parts.context.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        } else {
            parts.stream.close()
        }
    }

    func streamQueueChanged() {}

    func streamClosed() {}
}

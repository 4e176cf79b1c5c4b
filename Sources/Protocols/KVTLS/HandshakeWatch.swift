import NIOCore
import NIOSSL
import NIOTLS

/// Closes a connection whose handshake takes too long or fails, and lets one that ends without TLS's goodbye simply end.
///
/// What is carried says itself where a message ends, so a connection that was cut is not mistaken for one that was closed; and a
/// process that is killed says no goodbye.
///
/// SENDABLE: touched on its channel's event loop only.
final class HandshakeWatch: ChannelInboundHandler, @unchecked Sendable {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private let timeout: TimeAmount
    /// Those of who connects; nil where this process does.
    private let firstBytes: FirstBytes?
    /// Says what an error means to an operator.
    private let explain: ((any Error, any Channel) -> any Error)?
    private var timer: Scheduled<Void>?
    private var isDone = false

    init(
        _ timeout: TimeAmount,
        _ firstBytes: FirstBytes? = nil,
        explain: ((any Error, any Channel) -> any Error)? = nil
    ) {
        self.timeout = timeout
        self.firstBytes = firstBytes
        self.explain = explain
    }

    func handlerAdded(context: ChannelHandlerContext) {
        let channel = context.channel
        timer = context.eventLoop.scheduleTask(in: timeout) { [weak self] in
            if self?.isDone == false { channel.close(promise: nil) }
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) { timer?.cancel() }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let event = event as? TLSUserEvent, case .handshakeCompleted = event {
            isDone = true
            timer?.cancel()
        }
        context.fireUserInboundEventTriggered(event)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if let error = error as? NIOSSLError, case .uncleanShutdown = error { return }
        // A port check of a load balancer is no handshake that failed.
        if firstBytes?.isSettled != true || error is TLSError {
            context.fireErrorCaught(explain?(error, context.channel) ?? error)
        }
        if !isDone { context.close(promise: nil) }
    }
}

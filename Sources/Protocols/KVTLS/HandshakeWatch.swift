import KVListening
import NIOCore
import NIOSSL
import NIOTLS

/// Closes a connection whose handshake fails or times out, and tolerates a missing `close_notify`.
///
/// A killed process sends no `close_notify`. Ignoring that is safe, because our protocols frame their messages and so
/// detect truncation.
///
/// SENDABLE: used only on the channel's event loop.
final class HandshakeWatch: ChannelInboundHandler, @unchecked Sendable {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private let timeout: TimeAmount
    private let firstBytes: FirstBytes
    /// Reports a failed handshake; it is called at most once.
    private var report: ((HandshakeFailure) -> Void)?
    private var timer: ConnectionTimer?
    private var isDone = false

    init(_ timeout: TimeAmount, _ firstBytes: FirstBytes, report: @escaping (HandshakeFailure) -> Void) {
        self.timeout = timeout
        self.firstBytes = firstBytes
        self.report = report
    }

    func handlerAdded(context: ChannelHandlerContext) {
        let channel = context.channel
        timer = ConnectionTimer(on: context.eventLoop, in: timeout) { [weak self] in
            guard let self, !isDone else { return }
            note(.timedOut)
            channel.close(promise: nil)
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
        note(.failed(error))
        // A load balancer's port check does not count as a failed handshake.
        if !firstBytes.isSettled || error is TLSError { context.fireErrorCaught(error) }
        if !isDone { context.close(promise: nil) }
    }

    private func note(_ failure: HandshakeFailure) {
        if !isDone, !firstBytes.isSettled { report.take()?(failure) }
    }
}

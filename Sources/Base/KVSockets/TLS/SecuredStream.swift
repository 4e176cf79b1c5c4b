package import NIOCore

/// The plaintext of another stream, which carries TLS.
///
/// Queued bytes are counted after encryption.
package final class SecuredStream: ByteStream {
    /// Adds the handlers for TLS to a channel.
    package typealias Securing = @Sendable (any Channel) throws -> Void

    private let carrier: any ByteStream
    private let secure: Securing
    private let channel: StreamChannel
    private let handlers: ChannelPipeline.SynchronousOperations
    private var owner: (any ByteStreamOwner)?
    /// Whether the stream closes when the queue is empty.
    private var isClosing = false
    private var tlsFailure: (any Error)?

    /// Takes over a stream that is not open yet; the caller must then call `open`.
    package init(_ carrier: any ByteStream, secure: @escaping Securing) {
        (self.carrier, self.secure, channel) = (carrier, secure, StreamChannel(carrier))
        handlers = channel.pipeline.syncOperations
    }

    package var eventLoop: any EventLoop { carrier.eventLoop }
    package var localAddress: SocketAddress? { carrier.localAddress }
    package var remoteAddress: SocketAddress? { carrier.remoteAddress }
    package var queuedBytes: Int { carrier.queuedBytes }
    package var isWritable: Bool { carrier.isWritable }
    package var deliveredBytes: Int { carrier.deliveredBytes }
    package var failure: (any Error)? { tlsFailure ?? carrier.failure }
    /// The channel of the TLS handlers, which know the other side's certificate.
    package var tlsChannel: any Channel { channel }

    package func open(for owner: (any ByteStreamOwner)?) {
        self.owner = owner
        carrier.open(for: self)
        do {
            try secure(channel)
            try handlers.addHandler(self)
        } catch {
            fail(error)
        }
    }

    package func send(_ bytes: ByteBuffer) { handlers.writeAndFlush(NIOAny(bytes), promise: nil) }

    package func setReading(_ isReading: Bool) { carrier.setReading(isReading) }

    package func closeOutput() { handlers.close(mode: .output, promise: nil) }

    package func closeWhenSent() {
        // Output waits in the TLS handler until the handshake is complete.
        let encrypted = eventLoop.makePromise(of: Void.self)
        handlers.writeAndFlush(NIOAny(ByteBuffer()), promise: encrypted)
        encrypted.futureResult.assumeIsolated().whenComplete { [self] _ in
            isClosing = true
            closeIfSent()
        }
    }

    /// Sends `close_notify`, but does not wait for the other side's.
    package func close() {
        guard channel.isActive else { return }
        closeOutput()
        carrier.close()
    }

    private func fail(_ error: any Error) {
        // A socket that has closed with an error also ends the handshake, but is the real cause.
        if channel.isActive || carrier.failure == nil { tlsFailure = tlsFailure ?? error }
        carrier.close()
    }

    private func closeIfSent() { if carrier.queuedBytes == 0, exchange(&isClosing, with: false) { close() } }
}

// MARK: Encrypted input

extension SecuredStream: ByteStreamOwner {
    package var readsPerTurn: Int { owner?.readsPerTurn ?? 1 }

    package func streamReceived(_ bytes: ByteBuffer) {
        handlers.fireChannelRead(NIOAny(bytes))
        if channel.isActive { handlers.fireChannelReadComplete() }
    }

    package func streamInputEnded() { handlers.fireUserInboundEventTriggered(ChannelEvent.inputClosed) }

    package func streamQueueChanged() {
        owner?.streamQueueChanged()
        closeIfSent()
    }

    package func streamClosed() {
        let last = owner.take()
        channel.deactivate()
        last?.streamClosed()
    }
}

// MARK: Decrypted input

extension SecuredStream: ChannelInboundHandler {
    package typealias InboundIn = ByteBuffer

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        owner?.streamReceived(Self.unwrapInboundIn(data))
    }

    package func channelReadComplete(context: ChannelHandlerContext) {}

    package func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event as? ChannelEvent == .inputClosed { owner?.streamInputEnded() }
    }

    package func errorCaught(context: ChannelHandlerContext, error: any Error) { fail(error) }
}

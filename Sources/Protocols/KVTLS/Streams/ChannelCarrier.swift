import KVSockets
import NIOCore

/// The socket below a channel's handler, as a stream that carries TLS records.
///
/// Its output waits for `flush`. The channel's own handlers decide when it reads.
final class ChannelCarrier: ByteStream {
    let eventLoop: any EventLoop
    /// The addresses are kept, because a closed channel no longer has them.
    let localAddress: SocketAddress?
    let remoteAddress: SocketAddress?
    /// Nil once the channel has closed.
    private var context: ChannelHandlerContext?
    private var owner: (any ByteStreamOwner)?
    private var needsFlush = false
    /// Completes when the socket has accepted all output; nil until `closeOutput`.
    private(set) var outputEnd: EventLoopFuture<Void>?

    init(_ context: ChannelHandlerContext) {
        (self.context, eventLoop) = (context, context.eventLoop)
        (localAddress, remoteAddress) = (context.channel.localAddress, context.channel.remoteAddress)
    }

    // The handlers above ask the channel for these.
    var queuedBytes: Int { 0 }
    var deliveredBytes: Int { 0 }
    var isWritable: Bool { context?.channel.isWritable == true }
    var failure: (any Error)? { nil }

    func open(for owner: (any ByteStreamOwner)?) { self.owner = owner }

    func setReading(_ isReading: Bool) {}

    func send(_ bytes: ByteBuffer) {
        guard bytes.readableBytes > 0, let context else { return }
        needsFlush = true
        context.write(NIOAny(bytes.compacted), promise: nil)
    }

    /// Completes `promise` when the socket has accepted the output so far.
    func confirm(_ promise: EventLoopPromise<Void>) {
        guard let context else { return promise.fail(ChannelError.ioOnClosedChannel) }
        needsFlush = true
        context.write(NIOAny(ByteBuffer()), promise: promise)
    }

    func flush() { if exchange(&needsFlush, with: false) { context?.flush() } }

    func closeOutput() {
        guard outputEnd == nil else { return }
        let closed = eventLoop.makePromise(of: Void.self)
        outputEnd = closed.futureResult
        flush()
        guard let context else { return closed.fail(ChannelError.ioOnClosedChannel) }
        context.close(mode: .output, promise: closed)
    }

    func closeWhenSent() {
        closeOutput()
        outputEnd?.assumeIsolated().whenComplete { [self] _ in close() }
    }

    func close() {
        flush()
        context?.close(promise: nil)
    }

    /// Tells the owner that the channel has closed, and releases it.
    func end() {
        context = nil
        owner.take()?.streamClosed()
    }
}

extension ByteBuffer {
    /// The readable bytes, without a share in much larger storage; a channel may keep them for long.
    var compacted: ByteBuffer { 2 * readableBytes > storageCapacity ? self : ByteBuffer(bytes: readableBytesView) }
}

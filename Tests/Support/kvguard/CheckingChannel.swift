import NIOCore

/// A client's connection without a socket, which compares the bytes that the server writes with the expected replies.
///
/// SwiftNIO's `EmbeddedChannel` needs its own event loop, which allocates several times for each job.
// SENDABLE: the program has one thread.
final class CheckingChannel: Channel, ChannelCore, @unchecked Sendable {
    let eventLoop: any EventLoop
    let allocator = ByteBufferAllocator()
    /// Called when all expected bytes have arrived, or on the first mismatch.
    var onAnswered: () -> Void = {}
    /// The first thing that went wrong.
    private(set) var problem: String?

    private let closed: EventLoopPromise<Void>
    private var expected = ByteBuffer()
    private var madePipeline: ChannelPipeline?

    init(on eventLoop: any EventLoop) {
        self.eventLoop = eventLoop
        closed = eventLoop.makePromise()
        madePipeline = ChannelPipeline(channel: self)
    }

    /// Hands the requests to the server as one read.
    func send(_ requests: ByteBuffer, expecting replies: ByteBuffer) {
        expected = replies
        pipeline.syncOperations.fireChannelRead(NIOAny(requests))
        pipeline.syncOperations.fireChannelReadComplete()
    }

    func write0(_ data: NIOAny, promise: EventLoopPromise<Void>?) {
        let bytes = unwrapData(data, as: ByteBuffer.self)
        guard expected.readSlice(length: bytes.readableBytes) == bytes else {
            return fail("unexpected reply \(String(String(buffer: bytes).prefix(200)).debugDescription)")
        }
        promise?.succeed()
        if bytes.readableBytes > 0, expected.readableBytes == 0 { onAnswered() }
    }

    func close0(error: any Error, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        fail("the server closed a connection")
    }

    func errorCaught0(error: any Error) { fail("a connection failed: \(error)") }

    private func fail(_ text: String) {
        guard problem == nil else { return }
        problem = text
        onAnswered()
    }

    // MARK: Other Channel requirements

    var pipeline: ChannelPipeline {
        guard let madePipeline else { preconditionFailure("the initializer makes the pipeline") }
        return madePipeline
    }

    var closeFuture: EventLoopFuture<Void> { closed.futureResult }
    var isActive: Bool { true }
    var isWritable: Bool { true }
    var localAddress: SocketAddress? { nil }
    var remoteAddress: SocketAddress? { nil }
    var parent: (any Channel)? { nil }
    // swift-format-ignore: NoLeadingUnderscores
    var _channelCore: any ChannelCore { self }

    func setOption<Option: ChannelOption>(_ option: Option, value: Option.Value) -> EventLoopFuture<Void> {
        eventLoop.makeFailedFuture(Self.unsupported)
    }

    func getOption<Option: ChannelOption>(_ option: Option) -> EventLoopFuture<Option.Value> {
        eventLoop.makeFailedFuture(Self.unsupported)
    }

    func localAddress0() throws -> SocketAddress { throw Self.unsupported }
    func remoteAddress0() throws -> SocketAddress { throw Self.unsupported }
    func register0(promise: EventLoopPromise<Void>?) { promise?.fail(Self.unsupported) }
    func bind0(to: SocketAddress, promise: EventLoopPromise<Void>?) { promise?.fail(Self.unsupported) }
    func connect0(to: SocketAddress, promise: EventLoopPromise<Void>?) { promise?.fail(Self.unsupported) }
    func triggerUserOutboundEvent0(_ event: Any, promise: EventLoopPromise<Void>?) { promise?.fail(Self.unsupported) }
    func flush0() {}
    func read0() {}
    func channelRead0(_ data: NIOAny) {}

    private static var unsupported: ChannelError { .operationUnsupported }
}

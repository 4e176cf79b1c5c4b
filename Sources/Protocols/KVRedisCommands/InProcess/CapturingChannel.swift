import NIOCore
import Synchronization

/// A channel without a socket, which collects the bytes that its handlers write.
///
/// SENDABLE: all state except `isOpen` is touched on the event loop only.
final class CapturingChannel: Channel, ChannelCore, @unchecked Sendable {
    let eventLoop: any EventLoop
    let allocator = ByteBufferAllocator()
    private(set) var output = ByteBuffer()
    /// Whether the output went over its limit, which closes the channel.
    private(set) var hasOverflowed = false
    /// Runs once when the channel closes, before the handlers hear of it.
    var onClose: (() -> Void)?

    private let outputBytesMax: Int
    private let closed: EventLoopPromise<Void>
    private let isOpen = Atomic(true)
    private var madePipeline: ChannelPipeline?

    init(on eventLoop: any EventLoop, outputBytesMax: Int) {
        self.eventLoop = eventLoop
        self.outputBytesMax = outputBytesMax
        closed = eventLoop.makePromise()
        madePipeline = ChannelPipeline(channel: self)
    }

    var pipeline: ChannelPipeline {
        guard let madePipeline else { preconditionFailure("the initializer makes the pipeline") }
        return madePipeline
    }

    var closeFuture: EventLoopFuture<Void> { closed.futureResult }
    var isActive: Bool { isOpen.load(ordering: .relaxed) }
    var isWritable: Bool { true }
    var localAddress: SocketAddress? { nil }
    var remoteAddress: SocketAddress? { nil }
    var parent: (any Channel)? { nil }
    // swift-format-ignore: NoLeadingUnderscores
    var _channelCore: any ChannelCore { self }

    func write0(_ data: NIOAny, promise: EventLoopPromise<Void>?) {
        var bytes = unwrapData(data, as: ByteBuffer.self)
        if !hasOverflowed, output.readableBytes + bytes.readableBytes > outputBytesMax {
            hasOverflowed = true
            // Deferred, because the writer may be in the middle of a command.
            eventLoop.execute { self.close(promise: nil) }
        }
        if !hasOverflowed { output.writeBuffer(&bytes) }
        promise?.succeed()
    }

    func close0(error: any Error, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        guard isOpen.exchange(false, ordering: .relaxed) else { return promise?.fail(ChannelError.alreadyClosed) ?? () }
        onClose.take()?()
        promise?.succeed()
        pipeline.syncOperations.fireChannelInactive()
        eventLoop.execute { [self] in
            removeHandlers(pipeline: pipeline)
            closed.succeed()
        }
    }

    // MARK: Operations that only a socket has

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
    func errorCaught0(error: any Error) {}

    private static var unsupported: ChannelError { .operationUnsupported }
}

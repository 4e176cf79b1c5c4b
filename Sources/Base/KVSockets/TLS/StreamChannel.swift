import NIOCore

/// Presents a `ByteStream` as a channel, because swift-nio-ssl exists only as a channel's handler.
///
/// The channel has no buffers of its own. A write succeeds once the stream has sent or queued it.
///
/// SENDABLE: used only on its event loop.
final class StreamChannel: Channel, ChannelCore, @unchecked Sendable {
    /// The two options that the TLS handler reads.
    private struct Options: NIOSynchronousChannelOptions {
        func setOption<Option: ChannelOption>(_ option: Option, value: Option.Value) throws { throw unsupported }

        func getOption<Option: ChannelOption>(_ option: Option) throws -> Option.Value {
            typealias Types = ChannelOptions.Types
            guard option is Types.AutoReadOption || option is Types.AllowRemoteHalfClosureOption,
                let value = true as? Option.Value
            else { throw unsupported }
            return value
        }
    }

    private static var unsupported: ChannelError { .operationUnsupported }

    let eventLoop: any EventLoop
    let allocator = ByteBufferAllocator()
    private(set) var isActive = true
    private(set) lazy var pipeline = ChannelPipeline(channel: self)
    private let stream: any ByteStream
    private let closed: EventLoopPromise<Void>

    init(_ stream: any ByteStream) {
        (self.stream, eventLoop, closed) = (stream, stream.eventLoop, stream.eventLoop.makePromise())
    }

    /// Call this once, when the stream has closed.
    func deactivate() {
        isActive = false
        pipeline.syncOperations.fireChannelInactive()
        // A handler may be in the middle of the call that closed the stream.
        eventLoop.execute { [self] in
            removeHandlers(pipeline: pipeline)
            closed.succeed()
        }
    }

    func write0(_ data: NIOAny, promise: EventLoopPromise<Void>?) {
        stream.send(unwrapData(data, as: ByteBuffer.self))
        promise?.succeed()
    }

    func close0(error: any Error, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        // The TLS handler closes once both sides have sent `close_notify`, even if output is still queued.
        if mode == .output { stream.closeOutput() } else { stream.closeWhenSent() }
        promise?.succeed()
    }

    // MARK: Other requirements of Channel

    var closeFuture: EventLoopFuture<Void> { closed.futureResult }
    var isWritable: Bool { stream.isWritable }
    var localAddress: SocketAddress? { stream.localAddress }
    var remoteAddress: SocketAddress? { stream.remoteAddress }
    var parent: (any Channel)? { nil }
    var syncOptions: (any NIOSynchronousChannelOptions)? { Options() }
    // swift-format-ignore: NoLeadingUnderscores
    var _channelCore: any ChannelCore { self }

    func setOption<Option: ChannelOption>(_ option: Option, value: Option.Value) -> EventLoopFuture<Void> {
        eventLoop.makeFailedFuture(Self.unsupported)
    }

    func getOption<Option: ChannelOption>(_ option: Option) -> EventLoopFuture<Option.Value> {
        eventLoop.makeCompletedFuture { try Options().getOption(option) }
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
}

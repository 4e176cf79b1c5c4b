import NIOCore

/// Cancels calls and answers pings in place of the library, which ends a connection, with all its calls, after 200 of either within half a minute.
///
/// Clients do both as a matter of course: they cancel the slower of two reads, and Go's measures the way with a ping for each answer. A client that cancels
/// more than `CancellationPace` allows waits; what it began is done all the same, so the pace bounds its work.
///
/// Behind `PrefaceCheck`, before HTTP/2. On its channel's event loop only.
final class ConnectionFrames: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let connection: ConnectionWatch
    private var reader = FrameReader()
    private var lastStream = LastStreamCorrection()
    private var pace = CancellationPace()
    private var isReadHeld = false
    /// Whether what is written now is the library's answer to a cancellation, which the client does not need: it has closed the stream.
    private var isCancelling = false
    private var hasPonged = false

    /// Cancels the calls of `connection`.
    init(_ connection: ConnectionWatch) { self.connection = connection }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = Self.unwrapInboundIn(data)
        while let part = reader.next(&bytes) {
            switch part {
            case .other(let bytes): context.fireChannelRead(Self.wrapInboundOut(bytes))
            case .reset(let stream): cancel(stream)
            case .ping(let data): pong(data, context)
            }
        }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        if hasPonged { context.flush() }
        hasPonged = false
        context.fireChannelReadComplete()
    }

    /// Ends a call as its client's reset would; one that is answered already needs nothing.
    private func cancel(_ stream: UInt32) {
        pace.note(.now())
        isCancelling = true
        connection.calls.first { $0.streamID == stream }?.cancel()
        isCancelling = false
    }

    private func pong(_ data: UInt64, _ context: ChannelHandlerContext) {
        var frame = context.channel.allocator.buffer(capacity: FrameHead.bytes + 8)
        frame.writeInteger(UInt32(8) << 8 | UInt32(FrameHead.ping))
        // From a client that does not read, the library takes only so many.
        let isWritable = context.channel.isWritable
        frame.writeInteger(UInt8(isWritable ? 1 : 0))
        frame.writeInteger(UInt32(0))
        frame.writeInteger(data)
        guard isWritable else { return context.fireChannelRead(Self.wrapInboundOut(frame)) }
        context.write(Self.wrapOutboundOut(frame), promise: nil)
        hasPonged = true
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        var bytes = Self.unwrapOutboundIn(data)
        let kind = lastStream.correct(&bytes)
        if isCancelling, kind == FrameHead.reset {
            promise?.succeed()
        } else {
            context.write(Self.wrapOutboundOut(bytes), promise: promise)
        }
    }

    func read(context: ChannelHandlerContext) {
        guard let pause = pace.pause(.now()) else { return context.read() }
        guard !isReadHeld else { return }
        isReadHeld = true
        context.eventLoop.assumeIsolated().scheduleTask(in: pause) { [self] in
            isReadHeld = false
            read(context: context)
        }
    }
}

/// How many calls a client may cancel in a second; it is not heard for the rest of that second.
struct CancellationPace {
    static let countMax = 1_000
    private static let window = TimeAmount.seconds(1)

    private var beginning = NIODeadline.uptimeNanoseconds(0)
    private var count = 0

    mutating func note(_ now: NIODeadline) {
        if now - beginning >= Self.window { (beginning, count) = (now, 0) }
        count += 1
    }

    /// How long to read nothing; nil where the client may go on.
    func pause(_ now: @autoclosure () -> NIODeadline) -> TimeAmount? {
        guard count >= Self.countMax else { return nil }
        let left = beginning + Self.window - now()
        return left > .zero ? left : nil
    }
}

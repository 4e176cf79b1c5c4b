import NIOCore
import NIOHTTP2

/// Handles stream resets and pings, because the HTTP/2 library closes a connection after 200 of either in 30 seconds.
///
/// Normal clients reach that limit: they cancel hedged reads, and Go's client pings after each response. Cancelled
/// requests still run, so `CancellationPace` pauses a client that cancels too often.
///
/// This handler sits between `PrefaceCheck` and HTTP/2. Use it only on the channel's event loop.
final class ConnectionFrames: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let calls: CallTable
    private var reader = FrameReader()
    private var lastStream = LastStreamCorrection()
    private var pace = CancellationPace()
    private var isReadHeld = false
    /// True while the library reacts to a cancellation; the client has closed the stream and needs no response.
    private var isCancelling = false
    private var hasPonged = false

    init(_ calls: CallTable) { self.calls = calls }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = Self.unwrapInboundIn(data)
        while let part = reader.next(&bytes) {
            switch part {
            case .other(let bytes): context.fireChannelRead(Self.wrapInboundOut(bytes))
            case .reset(let stream): cancel(stream)
            case .ping(let data): pong(data, context)
            }
        }
        calls.noteDataFrames(bytes: reader.takeDataBytes())
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        if hasPonged { context.flush() }
        hasPonged = false
        context.fireChannelReadComplete()
    }

    /// Ends a call as if the client had reset it, unless it is already answered.
    private func cancel(_ stream: UInt32) {
        pace.note(.now())
        isCancelling = true
        calls.reset(HTTP2StreamID(Int(stream)), .cancel)
        isCancelling = false
    }

    private func pong(_ data: UInt64, _ context: ChannelHandlerContext) {
        var frame = context.channel.allocator.buffer(capacity: FrameHead.bytes + 8)
        frame.writeInteger(UInt32(8) << 8 | UInt32(FrameHead.ping))
        // If the client is not reading, pass the ping to the HTTP/2 library, which rate-limits pings.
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

/// Limits a client's cancellations per second; at the limit, reading pauses for the rest of that second.
struct CancellationPace {
    static let countMax = 1_000
    private static let window = TimeAmount.seconds(1)

    private var beginning = NIODeadline.uptimeNanoseconds(0)
    private var count = 0

    mutating func note(_ now: NIODeadline) {
        if now - beginning >= Self.window { (beginning, count) = (now, 0) }
        count += 1
    }

    /// How long to pause reading; nil if the client is within the limit.
    func pause(_ now: @autoclosure () -> NIODeadline) -> TimeAmount? {
        guard count >= Self.countMax else { return nil }
        let left = beginning + Self.window - now()
        return left > .zero ? left : nil
    }
}

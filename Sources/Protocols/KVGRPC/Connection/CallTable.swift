import NIOCore
import NIOHPACK
import NIOHTTP2

/// The open calls of one connection, by stream id; it follows `NIOHTTP2Handler` in the channel's pipeline.
///
/// The HTTP/2 library parses frames, checks the protocol and respects the client's flow-control windows. Its
/// multiplexer is not used, because a channel for each call costs more than a simple call itself. This type therefore
/// refills the server's windows and ends the connection. All frames of one turn of the event loop share a flush.
///
/// Use it only on the channel's event loop.
final class CallTable: ChannelInboundHandler, TimedConnection {
    typealias InboundIn = HTTP2Frame
    typealias OutboundOut = HTTP2Frame

    /// The size of each window before the server's settings apply.
    private static let defaultWindowBytes = 65_535
    private static let keepalivePing = HTTP2PingData(withInteger: 1)
    private static let endingPing = HTTP2PingData(withInteger: 2)

    let channel: any Channel
    let eventLoop: any EventLoop
    let limits: CallLimits
    let windowBytes: Int
    /// Gives a new call its handler, or refuses it.
    private let open: (CallStream, HPACKHeaders) -> Void
    /// Nil once the connection is closed.
    private var context: ChannelHandlerContext?
    private var calls: [HTTP2StreamID: CallStream] = [:]
    private var lastStream = HTTP2StreamID.rootStream
    private var life: ConnectionLife
    /// The bytes that the client has used of the connection's flow-control window since the last refill.
    private var windowDebt = 0
    private var hasReceivedFrame = false
    private(set) var isServerStopping = false
    private var isFlushScheduled = false
    private var isClosing = false

    init(_ channel: any Channel, _ limits: CallLimits, open: @escaping (CallStream, HPACKHeaders) -> Void) {
        (self.channel, eventLoop, self.limits, self.open) = (channel, channel.eventLoop, limits, open)
        windowBytes = limits.settings.windowBytes
        life = ConnectionLife(limits.settings, now: .now())
    }

    /// Creates the HTTP/2 library's handler, with the settings that the server announces.
    static func makeHTTP2Handler(_ settings: GRPCSettings) -> NIOHTTP2Handler {
        NIOHTTP2Handler(
            mode: .server,
            initialSettings: [
                HTTP2Setting(parameter: .initialWindowSize, value: settings.windowBytes),
                HTTP2Setting(parameter: .maxHeaderListSize, value: HPACKDecoder.defaultMaxHeaderListSize),
                HTTP2Setting(parameter: .maxConcurrentStreams, value: settings.streamsMax),
            ]
        )
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) { closeCalls() }

    func channelActive(context: ChannelHandlerContext) { openWindow() }

    /// Widens the connection's window; call this once, when the channel is active.
    func openWindow() {
        if windowBytes > Self.defaultWindowBytes {
            write(.windowUpdate(windowSizeIncrement: windowBytes - Self.defaultWindowBytes), to: .rootStream)
        }
    }

    func channelInactive(context: ChannelHandlerContext) { closeCalls() }

    // MARK: Reading

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let frame = Self.unwrapInboundIn(data)
        hasReceivedFrame = true
        switch frame.payload {
        case .headers(let part) where frame.streamID > lastStream: begin(frame.streamID, part)
        // The library accepts later headers only as trailers, which end the input.
        case .headers: calls[frame.streamID]?.receive(ByteBuffer(), isLast: true)
        case .data(let part):
            guard case .byteBuffer(let bytes) = part.data else { return }
            let padding = part.paddingBytes.map { $0 + 1 } ?? 0
            calls[frame.streamID]?.receive(bytes, paddingBytes: padding, isLast: part.endStream)
        case .ping(Self.endingPing, ack: true) where life.endWasAcknowledged(): goAway(after: lastStream)
        default: break
        }
    }

    func channelReadComplete(context: ChannelHandlerContext) { life.heard(at: .now()) }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        // The library sends several other events for each call, and a failing cast is slow.
        guard type(of: event) == StreamClosedEvent.self, let closed = event as? StreamClosedEvent else { return }
        forget(closed.streamID)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // If a new call was in transit when the last GOAWAY frame was sent, the library reports it as an unknown
        // stream. That is harmless too.
        let isHarmless = error is NIOHTTP2Errors.StreamError || (error is NIOHTTP2Errors.NoSuchStream && life.isEnding)
        if !isHarmless { context.close(promise: nil) }
    }

    /// Refills the connection's window; the windows of the streams limit what is buffered.
    ///
    /// The bytes are counted before the library sees them, because it drops the frames of closed streams.
    func noteDataFrames(bytes: Int) {
        windowDebt += bytes
        guard windowDebt >= max(windowBytes, Self.defaultWindowBytes) / 2 else { return }
        write(.windowUpdate(windowSizeIncrement: exchange(&windowDebt, with: 0)), to: .rootStream)
    }

    private func begin(_ id: HTTP2StreamID, _ part: HTTP2Frame.FramePayload.Headers) {
        let call = CallStream(id, isInputOver: part.endStream, on: self)
        (calls[id], lastStream) = (call, id)
        life.callBegan(at: call.startedAt)
        open(call, part.headers)
        if isServerStopping { call.handler?.serverIsStopping() }
    }

    // MARK: Writing

    /// Writes a frame, which is flushed at the end of the event loop's turn.
    func write(_ payload: HTTP2Frame.FramePayload, to id: HTTP2StreamID, promise: EventLoopPromise<Void>? = nil) {
        guard let context else { return promise?.fail(ChannelError.ioOnClosedChannel) ?? () }
        context.write(Self.wrapOutboundOut(HTTP2Frame(streamID: id, payload: payload)), promise: promise)
        scheduleFlush()
    }

    private func scheduleFlush() {
        guard !exchange(&isFlushScheduled, with: true) else { return }
        eventLoop.assumeIsolated().execute { [self] in
            isFlushScheduled = false
            context?.flush()
            if life.isDraining, calls.isEmpty { closeAfterOutput() }
        }
    }

    // MARK: Ending calls

    /// Resets a stream, unless it is closed already.
    func reset(_ id: HTTP2StreamID, _ code: HTTP2ErrorCode) {
        guard calls[id] != nil else { return }
        forget(id)
        write(.rstStream(code), to: id)
    }

    private func forget(_ id: HTTP2StreamID) {
        calls.removeValue(forKey: id)?.didClose()
        if life.isDraining, calls.isEmpty { scheduleFlush() }
    }

    private func closeCalls() {
        context = nil
        for call in exchange(&calls, with: [:]).values { call.didClose() }
    }

    // MARK: Ending the connection

    /// Checks the deadlines of the connection and its calls.
    func look(_ now: NIODeadline) {
        take(life.look(now, hasCalls: !calls.isEmpty))
        for call in Array(calls.values) { call.look(now) }
    }

    /// Lets the open calls finish, and then closes the connection.
    func stop() {
        isServerStopping = true
        take(life.end(.now()))
        for call in Array(calls.values) { call.handler?.serverIsStopping() }
    }

    private func take(_ step: ConnectionLife.Step?) {
        switch step {
        case nil: break
        case .ping: write(.ping(Self.keepalivePing, ack: false), to: .rootStream)
        case .announceEnd where hasReceivedFrame:
            goAway(after: .maxID)
            write(.ping(Self.endingPing, ack: false), to: .rootStream)
        case .announceEnd, .close: channel.close(promise: nil)
        }
    }

    private func goAway(after id: HTTP2StreamID) {
        write(.goAway(lastStreamID: id, errorCode: .noError, opaqueData: nil), to: .rootStream)
    }

    /// Closing both directions immediately would drop the answers that wait for room in the socket.
    private func closeAfterOutput() {
        guard !exchange(&isClosing, with: true) else { return }
        channel.close(mode: .output).whenComplete { [channel] _ in channel.close(promise: nil) }
    }
}

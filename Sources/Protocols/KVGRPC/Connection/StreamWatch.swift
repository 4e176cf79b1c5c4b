import GRPCCore
import KVRequests
import NIOCore
import NIOHPACK
import NIOHTTP2

/// Enforces timeouts and limits on one call, before grpc-swift sees its frames.
///
/// It ends the call if the client sends or reads too slowly. An oversized message or an invalid `grpc-timeout` gets an
/// error status. `StreamSweeper` checks the deadlines, so calls need no timers. Use it only on the channel's event
/// loop.
final class StreamWatch: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = HTTP2Frame.FramePayload
    typealias InboundOut = HTTP2Frame.FramePayload
    typealias OutboundIn = HTTP2Frame.FramePayload
    typealias OutboundOut = HTTP2Frame.FramePayload

    /// The time between an early error status and the reset of the stream.
    static let refusalGrace = TimeAmount.seconds(2)

    /// If other requests are waiting for memory, a call is ended once its client has stopped reading for this long.
    private static let stallMax = TimeAmount.seconds(2)
    /// Long messages are written in pieces of this size, so that the server can tell that a slow client is still
    /// reading.
    private static let pieceBytes = 64 << 10

    private let sweeper: StreamSweeper
    private let settings: GRPCSettings
    /// The budget for unread answers, shared by all calls.
    private let all: ByteBudget
    /// The budget for partly received messages, shared by all calls.
    private let unfinished: ByteBudget
    private var unfinishedBytes = 0
    private let messageBytesMax: Int
    private var hasAnswered = false
    /// Whether the final status has been written.
    private var hasEnded = false
    /// Whether the method allows a call without any message.
    private var mayBeSilent = false
    private var isRefused = false
    /// Whether the client has closed its side of the stream.
    private var isInputOver = false
    private var progress = MessageProgress()
    /// The deadline for the input that the client still has to send.
    private var inputDeadline: NIODeadline?
    private var unread = 0
    private var outputDeadline: NIODeadline?
    private var context: ChannelHandlerContext?

    init(
        _ sweeper: StreamSweeper,
        _ settings: GRPCSettings,
        unread: ByteBudget,
        unfinished: ByteBudget,
        messageBytesMax: Int
    ) {
        self.sweeper = sweeper
        all = unread
        self.unfinished = unfinished
        self.messageBytesMax = messageBytesMax
        self.settings = settings
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        sweeper.add(self, of: context.channel.parent)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        sweeper.remove(self, of: context.channel.parent)
        self.context = nil
        forgetUnfinished()
    }

    /// Ends the call if it has missed a deadline.
    func look(_ now: NIODeadline) {
        guard let context else { return }
        let isOverdue = (inputDeadline.map { $0 <= now } ?? false) || (outputDeadline.map { $0 <= now } ?? false)
        let isStalled = outputDeadline.map { $0 - settings.writeTimeout.amount + Self.stallMax <= now } ?? false
        // Closing a stream's channel resets the stream.
        if isOverdue || (isStalled && settings.replies?.needsRoom == true) { context.close(promise: nil) }
    }

    /// The HTTP/2 stream id, if one is assigned.
    var streamID: UInt32? {
        (try? context?.channel.syncOptions?.getOption(HTTP2StreamChannelOptions.streamID)).map { UInt32(Int($0)) }
    }

    /// Ends the call as if the client had reset it.
    func cancel() {
        guard let context else { return }
        isInputOver = true
        if !isRefused { context.fireChannelRead(wrapInboundOut(.rstStream(.cancel))) }
        context.close(promise: nil)
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        guard mode == .all, hasEnded, !isInputOver else { return context.close(mode: mode, promise: promise) }
        // Closing now would reset the stream, and a client that is still sending would miss the status.
        if let promise { context.channel.closeFuture.cascade(to: promise) }
        guard !isRefused else { return }
        isRefused = true
        inputDeadline = .now() + Self.refusalGrace
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let frame = unwrapInboundIn(data)
        if frame.isLast { isInputOver = true }
        guard !isRefused else { return }
        switch frame {
        case .headers(let headers):
            if headers.headers["grpc-timeout"].contains(where: { GRPCTimeout($0) == nil }) {
                return refuse(
                    context,
                    .invalidArgument,
                    "grpc-timeout must be 1 to 8 digits followed by H, M, S, m, u or n"
                )
            }
            let path = headers.headers.first(name: ":path") ?? ""
            let mayBeSilent = path.hasSuffix("/Pipeline") || path.hasSuffix("/ServerReflectionInfo")
            self.mayBeSilent = mayBeSilent
            if headers.endStream, lacksMessage(path) { return refuse(context, .invalidArgument, Self.noMessage) }
            // Ends an empty stream here, because grpc-swift would keep waiting for a message.
            if headers.endStream, mayBeSilent { return refuse(context, .ok, "") }
            if !headers.endStream, !mayBeSilent { inputDeadline = .now() + settings.messageTimeout.amount }
            if headers.endStream { inputDeadline = nil }
        case .data(let data):
            let count = progress.count
            if case .byteBuffer(let bytes) = data.data { progress.take(bytes.readableBytesView) }
            if progress.longest > messageBytesMax {
                let text =
                    "a message of \(progress.longest) bytes is over the limit of \(messageBytesMax); see limits.value_bytes"
                return refuse(context, .resourceExhausted, text)
            }
            if data.endStream, !progress.hasBegun, !mayBeSilent {
                return refuse(context, .invalidArgument, Self.noMessage)
            }
            if data.endStream || !progress.isInside {
                inputDeadline = nil
                forgetUnfinished()
            } else {
                if inputDeadline == nil || progress.count > count {
                    inputDeadline = .now() + settings.messageTimeout.amount
                }
                unfinishedBytes += data.data.readableBytes
                guard unfinished.add(data.data.readableBytes) else {
                    let text =
                        "the server's buffer for incomplete messages (\(unfinished.bytesMax) bytes) is full; try again later"
                    return refuse(context, .resourceExhausted, text)
                }
            }
        default: break
        }
        context.fireChannelRead(data)
    }

    private func forgetUnfinished() {
        unfinished.remove(unfinishedBytes)
        unfinishedBytes = 0
    }

    private static let noMessage = "the call ended without a request message"

    /// Whether the method requires a message; grpc-swift never answers such a call if it has only headers.
    private func lacksMessage(_ path: String) -> Bool {
        !mayBeSilent && GRPCMethod.allCases.contains { $0.path == path }
    }

    /// Sends an error status, discards further input, and resets the stream a little later.
    private func refuse(_ context: ChannelHandlerContext, _ code: Status.Code, _ text: String) {
        isRefused = true
        // Delay the reset. If the stream were reset immediately, a client that is still sending would miss the status.
        inputDeadline = .now() + Self.refusalGrace
        // A call may have only one status.
        guard !hasEnded else { return }
        var headers: HPACKHeaders =
            hasAnswered ? [:] : [":status": "200", "content-type": "application/grpc"]
        headers.add(name: "grpc-status", value: "\(code.rawValue)")
        headers.add(name: "grpc-message", value: text)
        let trailers = HTTP2Frame.FramePayload.headers(.init(headers: headers, endStream: true))
        context.writeAndFlush(wrapOutboundOut(trailers), promise: nil)
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        if isRefused {
            promise?.fail(ChannelError.ioOnClosedChannel)
            return
        }
        var count = 0
        let frame = unwrapOutboundIn(data)
        if case .headers(let headers) = frame, headers.endStream { hasEnded = true }
        if case .data(let data) = frame {
            count = data.data.readableBytes
            guard all.add(count) else {
                all.remove(count)
                promise?.fail(ChannelError.ioOnClosedChannel)
                let text = "the server's buffer for unread responses (\(all.bytesMax) bytes) is full"
                return refuse(context, .resourceExhausted, text)
            }
        }
        hasAnswered = true
        guard count > Self.pieceBytes, case .data(let whole) = frame, case .byteBuffer(var rest) = whole.data else {
            return send(data, freeing: count, context, promise)
        }
        while rest.readableBytes > Self.pieceBytes, let piece = rest.readSlice(length: Self.pieceBytes) {
            send(wrapOutboundOut(.data(.init(data: .byteBuffer(piece)))), freeing: 0, context, nil)
        }
        let last = HTTP2Frame.FramePayload.data(.init(data: .byteBuffer(rest), endStream: whole.endStream))
        send(wrapOutboundOut(last), freeing: count, context, promise)
    }

    private func send(
        _ data: NIOAny,
        freeing count: Int,
        _ context: ChannelHandlerContext,
        _ promise: EventLoopPromise<Void>?
    ) {
        let written = promise ?? context.eventLoop.makePromise()
        unread += 1
        if unread == 1 { outputDeadline = .now() + settings.writeTimeout.amount }
        written.futureResult.assumeIsolated().whenComplete { [self] _ in
            all.remove(count)
            unread -= 1
            outputDeadline = unread == 0 ? nil : .now() + settings.writeTimeout.amount
        }
        context.write(data, promise: written)
    }
}

/// Tracks message boundaries in a call's input; each message has a five-byte prefix with a flag and its length.
struct MessageProgress {
    private var header: UInt64 = 0
    private var headerCount = 0
    private var left = 0
    /// The largest length seen in a message prefix.
    private(set) var longest = 0
    /// The number of complete messages.
    private(set) var count = 0
    private(set) var hasBegun = false

    /// Whether a message is partly received.
    var isInside: Bool { headerCount > 0 }

    mutating func take(_ bytes: some Collection<UInt8>) {
        var rest = bytes[...]
        if !rest.isEmpty { hasBegun = true }
        while !rest.isEmpty {
            if headerCount < 5 {
                guard let byte = rest.popFirst() else { return }
                header = header << 8 | UInt64(byte)
                headerCount += 1
                if headerCount == 5 {
                    left = Int(header & 0xffff_ffff)
                    longest = max(longest, left)
                }
            } else {
                let taken = min(left, rest.count)
                rest = rest.dropFirst(taken)
                left -= taken
            }
            if headerCount == 5, left == 0 { (header, headerCount, count) = (0, 0, count + 1) }
        }
    }
}

/// Checks the deadlines of one event loop's calls and connections once a second.
///
/// SENDABLE: used only on that loop.
final class StreamSweeper: @unchecked Sendable {
    private var watches: [ObjectIdentifier: StreamWatch] = [:]
    /// Keyed by channel.
    private var connections: [ObjectIdentifier: ConnectionWatch] = [:]

    func add(_ watch: StreamWatch, of connection: (any Channel)?) {
        watches[ObjectIdentifier(watch)] = watch
        if let connection { connections[ObjectIdentifier(connection)]?.add(watch) }
    }

    func remove(_ watch: StreamWatch, of connection: (any Channel)?) {
        watches[ObjectIdentifier(watch)] = nil
        if let connection { connections[ObjectIdentifier(connection)]?.remove(watch) }
    }

    func add(_ watch: ConnectionWatch, of channel: any Channel) { connections[ObjectIdentifier(channel)] = watch }

    func removeConnection(of channel: any Channel) { connections[ObjectIdentifier(channel)] = nil }

    /// Starts the timer, which ends with the loop.
    func start(on loop: any EventLoop) {
        loop.scheduleRepeatedTask(initialDelay: .seconds(1), delay: .seconds(1)) { [weak self] task in
            guard let self else { return task.cancel() }
            let now = NIODeadline.now()
            // Iterates over copies, because an ended watch removes itself.
            for watch in Array(watches.values) { watch.look(now) }
            for connection in Array(connections.values) { connection.look(now) }
        }
    }
}

extension HTTP2Frame.FramePayload {
    /// Whether this is the sender's last frame on the stream.
    fileprivate var isLast: Bool {
        switch self {
        case .headers(let headers): headers.endStream
        case .data(let data): data.endStream
        case .rstStream: true
        default: false
        }
    }
}

extension Duration {
    var amount: TimeAmount { .nanoseconds(Int64(self / .nanoseconds(1))) }
}

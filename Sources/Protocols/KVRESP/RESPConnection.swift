import KVListening
import KVRedisCommands
import KVRequests
import KVTelemetry
import NIOCore

/// Connects a channel to a `RedisSession`.
///
/// While the session is paused, the handler stops reading, so that TCP holds the client back. The handler also pauses
/// the session if the client leaves too many replies unread.
final class RESPConnection: ChannelDuplexHandler, SessionTransport {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = Never
    typealias OutboundIn = Never
    typealias OutboundOut = ByteBuffer

    private enum Phase {
        case open
        /// A final error was sent; further input is read and dropped.
        case lingering
        /// All commands are answered, but the channel still has replies to write.
        case flushing
    }

    let session: RedisSession
    private var context: ChannelHandlerContext?
    /// Writes directly to the socket; nil if the channel uses TLS or is not backed by a socket.
    private var socketWriter: SocketWriter?
    private var phase = Phase.open
    private var isReadHeld = false
    /// Bytes received after the decision to close.
    private var droppedBytes = 0
    private var progress = WriteProgress()

    init(_ session: RedisSession, _ socketWriter: SocketWriter?) {
        self.session = session
        self.socketWriter = socketWriter
    }

    private var shared: RESPShared { session.shared }
    private var bufferedBytes: Int? { try? context?.channel.syncOptions?.getOption(.bufferedWritableBytes) }

    // MARK: Channel events

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        session.backlog.isWritable = context.channel.isWritable
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        socketWriter = nil
        // Report the close here as well, because NIO does not call `channelInactive` for a channel that never became
        // active.
        session.transportClosed()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = Self.unwrapInboundIn(data)
        if session.isClosing { droppedBytes += bytes.readableBytes }
        session.receive(bytes)
        if isLingering, droppedBytes > shared.settings.lingerBytesMax { close() }
    }

    func channelReadComplete(context: ChannelHandlerContext) { session.endBurst() }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard let event = event as? ChannelEvent, event == .inputClosed else {
            return context.fireUserInboundEventTriggered(event)
        }
        if isLingering { close() } else { session.endInput() }
    }

    func channelInactive(context: ChannelHandlerContext) {
        session.transportClosed()
        forgetUnread()
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // After a reset or a broken pipe, the client cannot receive an error.
        close()
    }

    func send(_ bytes: ByteBuffer) {
        if let socketWriter {
            socketWriter.write(bytes)
        } else {
            context?.writeAndFlush(Self.wrapOutboundOut(bytes), promise: nil)
        }
    }

    // MARK: Backpressure

    func read(context: ChannelHandlerContext) {
        if isLingering || session.wantsInput { context.read() } else { isReadHeld = true }
    }

    func resumeReading() { if exchange(&isReadHeld, with: false) { context?.read() } }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        session.backlog.isWritable = context.channel.isWritable
        guard session.backlog.isWritable else { return }
        forgetUnread()
        progress.noteWritable()
        session.resumeOutput()
    }

    /// Whether the connection would be congested with `bytes` more bytes of replies.
    ///
    /// A full socket alone does not count, because many clients send a whole pipeline before they read any reply.
    func isCongested(adding bytes: Int) -> Bool {
        let backlog = session.backlog
        // A channel stays writable until it holds 1 MiB. With many stalled clients that adds up, so pause earlier if
        // memory is short.
        if backlog.queuedBytes > 0, shared.settings.replies?.unread.isHalfUsed == true { return true }
        guard !backlog.isWritable else { return false }
        return backlog.unreadBytes + bytes >= shared.settings.unreadBytesMax || shared.unreadBytes.isHalfUsed
    }

    /// Adjusts the count of bytes that wait for the socket; `bytes` is negative when the queue shrinks.
    func noteQueued(bytes: Int) {
        session.backlog.queuedBytes += bytes
        if session.backlog.queuedBytes == 0, session.isWaiting { session.markDirty() }
    }

    func countUnread(_ bytes: Int) {
        session.backlog.unreadBytes += bytes
        session.reportBacklog()
        if !shared.unreadBytes.add(bytes), session.closeForOverflow() { shared.outputOverflows.add() }
    }

    func recountUnread() {
        if let waiting = bufferedBytes, waiting < session.backlog.unreadBytes { lowerUnread(to: waiting) }
    }

    private func forgetUnread() {
        guard session.backlog.unreadBytes > 0 else { return }
        lowerUnread(to: 0)
        session.reportBacklog()
    }

    private func lowerUnread(to bytes: Int) {
        shared.unreadBytes.remove(session.backlog.unreadBytes - bytes)
        session.backlog.unreadBytes = bytes
    }

    // MARK: Closing

    var isLingering: Bool { phase == .lingering }

    /// The metric label of the timeout that the client has exceeded, or nil.
    func exceededTimeout(_ timeouts: ClientTimeouts, now: UInt64) -> String? {
        guard let channel = context?.channel, channel.isActive else { return nil }
        guard channel.isWritable, phase != .flushing else {
            return timeouts.exceeded(stalledFor: progress.noteStall(waitingBytes: bufferedBytes ?? .max, now: now))
        }
        progress.noteWritable()
        return timeouts.exceeded(by: session.activity, lastStallAt: progress.lastStallAt, now: now)
    }

    func close() { context?.close(promise: nil) }

    func finish(lingering: Bool) {
        guard let context else { return }
        if lingering, phase == .open { linger(context) } else { closeWhenWritten(context) }
    }

    /// Closes once the socket has taken all replies; closing immediately would drop those that the channel has queued.
    private func closeWhenWritten(_ context: ChannelHandlerContext) {
        guard bufferedBytes ?? 0 > 0 else { return close() }
        phase = .flushing
        session.stopOutput()
        context.writeAndFlush(Self.wrapOutboundOut(ByteBuffer())).assumeIsolated().whenComplete { _ in self.close() }
    }

    /// Shuts down the output, and drops input until the client closes, takes too long or sends too much.
    ///
    /// Closing with unread input would reset the connection, and the client might never see the error.
    private func linger(_ context: ChannelHandlerContext) {
        phase = .lingering
        let promise = context.eventLoop.makePromise(of: Void.self)
        promise.futureResult.assumeIsolated().whenFailure { [self] _ in close() }
        context.close(mode: .output, promise: promise)
        guard context.channel.isActive else { return }
        let timeout = TimeAmount.nanoseconds(Int64(shared.settings.lingerTimeout / .nanoseconds(1)))
        ConnectionTimer(on: context.eventLoop, in: timeout) { [weak session] in session?.closeNow() }
        isReadHeld = false
        context.read()
    }
}

import KVListening
import KVRedisCommands
import KVRequests
import KVSockets
import KVTelemetry
import NIOCore

/// Connects a `ByteStream` to a `RedisSession`.
///
/// While the session wants no input, the connection stops reading, so that TCP holds the client back. It pauses the
/// session if the client leaves too many replies unread, but closes only a client that has stopped reading.
final class RESPConnection: ByteStreamOwner, SessionTransport {
    private enum Phase {
        case open
        /// A final error was sent; further input is read and dropped.
        case lingering
        /// All commands are answered, but the stream still has replies to write.
        case flushing
        case closed
    }

    let session: RedisSession
    private let stream: any ByteStream
    /// Checks the first bytes on a plaintext port; nil after them.
    private var unexpectedTLS: UnexpectedTLS.Notice?
    private var phase = Phase.open
    /// Bytes received after the decision to close, once the socket had taken all replies.
    private var droppedBytes = 0
    /// Bytes received before that decision.
    private var takenBytes = 0
    private var lingerTimer: ConnectionTimer?
    private var progress = WriteProgress()
    private lazy var stalls = StallWatch()

    init(_ session: RedisSession, _ stream: any ByteStream, _ unexpectedTLS: UnexpectedTLS.Notice?) {
        (self.session, self.stream, self.unexpectedTLS) = (session, stream, unexpectedTLS)
    }

    private var shared: RESPShared { session.shared }

    // MARK: Input and output

    func streamReceived(_ bytes: ByteBuffer) {
        unexpectedTLS.take()?.check(bytes, from: stream.remoteAddress)
        if !session.isClosing {
            takenBytes += bytes.readableBytes
        } else if session.backlog.queuedBytes == 0 {
            droppedBytes += bytes.readableBytes
        }
        session.receive(bytes)
        session.endBurst()
        if isLingering {
            if droppedBytes > shared.settings.lingerBytesMax { close() }
        } else if !session.wantsInput {
            stream.setReading(false)
        }
    }

    func streamInputEnded() { if isLingering { stream.closeWhenSent() } else { session.endInput() } }

    func streamClosed() {
        let hasClientLeft = exchange(&phase, with: .closed) == .open
        lingerTimer?.cancel()
        if !hasClientLeft { session.transportClosed() }
        countQueued()
        forgetUnread()
        if hasClientLeft { session.clientLeft() }
    }

    var pendingInputBytes: Int { stream.pendingInputBytes }
    var hasEndArrived: Bool { stream.hasEndArrived }

    func send(_ bytes: ByteBuffer) { stream.send(bytes) }

    // MARK: Backpressure

    func resumeReading() { stream.setReading(true) }

    func streamQueueChanged() {
        countQueued()
        if isLingering { limitLingering() }
        guard session.backlog.isWritable != stream.isWritable else { return }
        session.backlog.isWritable = stream.isWritable
        guard stream.isWritable else { return }
        forgetUnread()
        progress.noteWritable()
        session.resumeOutput()
    }

    /// Whether the connection would be congested with `bytes` more bytes of replies.
    ///
    /// A full socket alone does not count, because many clients send a whole pipeline before they read any reply.
    func isCongested(adding bytes: Int) -> Bool {
        let backlog = session.backlog
        // A stream stays writable until it holds 1 MiB. With many stalled clients that adds up, so pause earlier if
        // memory is short.
        if backlog.queuedBytes > 0, shared.settings.replies?.unread.isHalfUsed == true { return true }
        guard !backlog.isWritable else { return false }
        return !Limit.unreadBytes.hasRoom(at: backlog.unreadBytes + bytes, under: shared.settings.unreadBytesMax)
            || shared.unreadBytes.isHalfUsed
    }

    /// Charges the queued bytes to the node's budget for replies, and disconnects a stalled client if that runs short.
    private func countQueued() {
        let bytes = stream.queuedBytes
        let growth = bytes - exchange(&session.backlog.queuedBytes, with: bytes)
        _ = shared.settings.replies?.unread.add(growth)
        guard bytes > 0 else { return session.isWaiting ? session.markDirty() : () }
        stalls.watch(on: stream.eventLoop) { [self] in
            stream.queuedBytes > 0 ? transferred : nil
        } onStall: { [self] in
            closeIfMemoryIsShort()
        }
    }

    /// A count that grows while the client reads, or is still sending its pipeline; a trickle of input does not count.
    private var transferred: Int { stream.deliveredBytes + takenBytes / (64 << 10) }

    private func closeIfMemoryIsShort() {
        recountUnread()
        if stream.queuedBytes > shared.settings.outputBytesMax || shared.unreadBytes.isExceeded {
            shared.outputOverflows.add()
            session.closeSlowReader(because: "unread replies exceed the output limit")
        } else if shared.settings.replies?.needsRoom == true {
            shared.timeouts["slow_reader"]?.add()
            session.closeSlowReader(because: "the node needs their memory")
        } else {
            // The session may have been paused while memory was short, with its client still sending a pipeline.
            session.markDirty()
        }
    }

    func countUnread(_ bytes: Int) {
        session.backlog.unreadBytes += bytes
        session.reportBacklog()
        _ = shared.unreadBytes.add(bytes)
    }

    func recountUnread() {
        if stream.queuedBytes < session.backlog.unreadBytes { lowerUnread(to: stream.queuedBytes) }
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
        guard phase != .closed else { return nil }
        guard stream.isWritable, phase != .flushing, !isLingering || lingerTimer != nil else {
            return timeouts.exceeded(stalledFor: progress.noteStall(transferred: transferred, now: now))
        }
        progress.noteWritable()
        return timeouts.exceeded(by: session.activity, lastStallAt: progress.lastStallAt, now: now)
    }

    func close() {
        phase = .closed
        stream.close()
    }

    func finish(lingering: Bool) {
        guard phase == .open else { return }
        if lingering { return linger() }
        // With nothing queued, do not wait for a TLS handshake that may never end.
        guard stream.queuedBytes > 0 else { return close() }
        phase = .flushing
        session.stopOutput()
        stream.closeWhenSent()
    }

    /// Shuts down the output, and drops input until the client closes, takes too long or sends too much.
    ///
    /// Closing with unread input would reset the connection, and the client might never see the error.
    private func linger() {
        phase = .lingering
        limitLingering()
        stream.setReading(true)
        stream.closeOutput()
    }

    /// Starts the timeout once the socket has taken all replies, so that a slow reader loses none.
    private func limitLingering() {
        guard lingerTimer == nil, stream.queuedBytes == 0 else { return }
        lingerTimer = ConnectionTimer(on: stream.eventLoop, in: TimeAmount(shared.settings.lingerTimeout)) { [self] in
            close()
        }
    }
}

import KVListening
import KVRedisCommands
import KVRequests
import KVSockets
import KVTelemetry
import NIOCore

/// Connects a `ByteStream` to a `RedisSession`.
///
/// While the session is paused, the connection stops reading, so that TCP holds the client back. It also pauses the
/// session if the client leaves too many replies unread.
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
    /// Bytes received after the decision to close.
    private var droppedBytes = 0
    private var progress = WriteProgress()
    private lazy var stalls = StallWatch()

    init(_ session: RedisSession, _ stream: any ByteStream, _ unexpectedTLS: UnexpectedTLS.Notice?) {
        (self.session, self.stream, self.unexpectedTLS) = (session, stream, unexpectedTLS)
    }

    private var shared: RESPShared { session.shared }

    // MARK: Input and output

    func streamReceived(_ bytes: ByteBuffer) {
        unexpectedTLS.take()?.check(bytes, from: stream.remoteAddress)
        if session.isClosing { droppedBytes += bytes.readableBytes }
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
        phase = .closed
        session.transportClosed()
        countQueued()
        forgetUnread()
    }

    func send(_ bytes: ByteBuffer) { stream.send(bytes) }

    // MARK: Backpressure

    func resumeReading() { stream.setReading(true) }

    func streamQueueChanged() {
        countQueued()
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
        return backlog.unreadBytes + bytes >= shared.settings.unreadBytesMax || shared.unreadBytes.isHalfUsed
    }

    /// Charges the queued bytes to the node's budget for replies, and disconnects a stalled client if that runs short.
    private func countQueued() {
        guard let budget = shared.settings.replies else { return }
        let bytes = stream.queuedBytes
        _ = budget.unread.add(bytes - exchange(&session.backlog.queuedBytes, with: bytes))
        guard bytes > 0 else { return session.isWaiting ? session.markDirty() : () }
        stalls.watch(on: stream.eventLoop) { [stream] in
            stream.queuedBytes > 0 ? stream.deliveredBytes : nil
        } onStall: { [self] in
            // The session may have been paused while memory was short, with its client still sending a pipeline.
            guard budget.needsRoom else { return session.markDirty() }
            shared.timeouts["slow_reader"]?.add()
            close()
        }
    }

    func countUnread(_ bytes: Int) {
        session.backlog.unreadBytes += bytes
        session.reportBacklog()
        if !shared.unreadBytes.add(bytes), session.closeForOverflow() { shared.outputOverflows.add() }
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
        guard stream.isWritable, phase != .flushing else {
            return timeouts.exceeded(stalledFor: progress.noteStall(waitingBytes: stream.queuedBytes, now: now))
        }
        progress.noteWritable()
        return timeouts.exceeded(by: session.activity, lastStallAt: progress.lastStallAt, now: now)
    }

    func close() { stream.close() }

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
        ConnectionTimer(on: stream.eventLoop, in: TimeAmount(shared.settings.lingerTimeout)) { [weak self] in
            self?.close()
        }
        stream.setReading(true)
        stream.closeOutput()
    }
}

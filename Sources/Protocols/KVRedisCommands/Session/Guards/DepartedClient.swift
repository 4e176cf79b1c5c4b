import KVListening
import KVTelemetry
import NIOCore

/// The transport of a session whose client has closed the connection while commands were still waiting.
///
/// It drops all replies. The session ends after its last command, or if none finishes within the write timeout.
final class DepartedClient: SessionTransport {
    private let session: RedisSession
    private var timer: ConnectionTimer?

    init(_ session: RedisSession) {
        self.session = session
        watchProgress()
    }

    func send(_ bytes: ByteBuffer) {}

    func close() {
        timer.take()?.cancel()
        session.transportClosed()
    }

    /// Looks for an unknown outcome in a reply that a command has written itself.
    @inline(never)
    static func check(_ replies: ByteBuffer, from start: Int, of session: RedisSession) {
        if replies.readableBytesView[start...].starts(with: "-UNKNOWN ".utf8) { stopAtUnknownOutcome(session) }
    }

    /// Such a write may still take effect after the commands behind it, and no client is left to learn of that.
    static func stopAtUnknownOutcome(_ session: RedisSession) {
        guard session.hasClientLeft, !session.isAborted else { return }
        logDrop(of: session, because: "the outcome of an earlier write is unknown")
        session.abort()
    }

    private static func logDrop(of session: RedisSession, because reason: String) {
        session.shared.logger.warning(
            "dropped the commands of a client that has left: \(reason)",
            metadata: .keys([.client: "\(session.info.id)", .address: session.info.remoteAddress])
        )
    }

    private var progress: (UInt64, Int) { (session.replies.head, session.readAhead.byteCount) }

    private func watchProgress() {
        let (before, patience) = (progress, session.shared.current(\.writeTimeout))
        guard patience > .zero else { return }
        timer = ConnectionTimer(on: session.eventLoop, in: TimeAmount(patience)) { [self] in
            guard progress == before, !session.succession.isWaiting else { return watchProgress() }
            session.shared.timeouts["slow_command"]?.add()
            Self.logDrop(of: session, because: "none of them finished within resp.write_timeout")
            close()
        }
    }
}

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

    private var progress: (UInt64, Int) { (session.replies.head, session.readAhead.byteCount) }

    private func watchProgress() {
        let (before, patience) = (progress, session.shared.current(\.writeTimeout))
        guard patience > .zero else { return }
        timer = ConnectionTimer(on: session.eventLoop, in: TimeAmount(patience)) { [self] in
            guard progress == before else { return watchProgress() }
            session.shared.timeouts["slow_command"]?.add()
            session.shared.logger.warning(
                "dropped the commands of a client that has left: none of them finished within resp.write_timeout",
                metadata: .keys([.client: "\(session.info.id)", .address: session.info.remoteAddress])
            )
            close()
        }
    }
}

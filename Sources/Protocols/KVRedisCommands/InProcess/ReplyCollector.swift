import NIOCore

/// A transport that collects a session's replies in memory.
final class ReplyCollector: SessionTransport {
    private(set) var output = ByteBuffer()
    /// Whether the output went over its limit, which closes the session.
    private(set) var hasOverflowed = false
    /// A callback that runs once when the transport closes, before the session's state is released.
    var onClose: (() -> Void)?
    var onSend: (() -> Void)?
    var outputBytesMax: Int
    var pendingInputBytes = 0

    private let session: RedisSession

    init(_ session: RedisSession, outputBytesMax: Int) {
        self.session = session
        self.outputBytesMax = outputBytesMax
    }

    func send(_ bytes: ByteBuffer) {
        guard !hasOverflowed else { return }
        hasOverflowed = output.readableBytes + bytes.readableBytes > outputBytesMax
        if hasOverflowed { session.closeSoon() } else { output.writeImmutableBuffer(bytes) }
        onSend?()
    }

    func close() {
        onSend = nil
        onClose.take()?()
        session.transportClosed()
    }
}

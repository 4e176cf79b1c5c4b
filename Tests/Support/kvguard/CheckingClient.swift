import KVFakeStream
import NIOCore

/// A client's connection without a socket, which compares the bytes that the server writes with the expected replies.
final class CheckingClient {
    let stream: FakeStream
    /// Called when all expected bytes have arrived, or on the first mismatch.
    var onAnswered: () -> Void = {}
    /// The first thing that went wrong.
    private(set) var problem: String?

    private var expected = ByteBuffer()

    init(on eventLoop: any EventLoop) {
        stream = FakeStream(on: eventLoop)
        stream.onSend = check
        stream.onClose = { [self] in fail("the server closed a connection") }
    }

    /// Hands the requests to the server as one read.
    func send(_ requests: ByteBuffer, expecting replies: ByteBuffer) {
        expected = replies
        stream.receive(requests)
    }

    private func check(_ bytes: ByteBuffer) {
        guard expected.readSlice(length: bytes.readableBytes) == bytes else {
            return fail("unexpected reply \(String(String(buffer: bytes).prefix(200)).debugDescription)")
        }
        if bytes.readableBytes > 0, expected.readableBytes == 0 { onAnswered() }
    }

    private func fail(_ text: String) {
        guard problem == nil else { return }
        problem = text
        onAnswered()
    }
}

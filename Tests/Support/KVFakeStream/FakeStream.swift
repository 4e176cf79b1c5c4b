package import KVSockets
package import NIOCore

/// A `ByteStream` without a socket, whose other end is the test; it only pretends to queue output or hold input.
package final class FakeStream: ByteStream {
    package let eventLoop: any EventLoop
    package var localAddress: SocketAddress?
    package var remoteAddress: SocketAddress?
    package var onSend: (ByteBuffer) -> Void = { _ in }
    package var onClose: () -> Void = {}
    /// Whether only `close` closes the stream, as during a TLS handshake.
    package var isHandshaking = false
    package var isWritable = true { didSet { owner?.streamQueueChanged() } }
    package private(set) var owner: (any ByteStreamOwner)?

    package init(on eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    /// Hands bytes to the owner as one read.
    package func receive(_ bytes: ByteBuffer) { owner?.streamReceived(bytes) }

    package func endInput() { owner?.streamInputEnded() }

    package var queuedBytes = 0 { didSet { owner?.streamQueueChanged() } }
    package var deliveredBytes = 0
    package var pendingInputBytes = 0
    package var hasEndArrived = false
    package private(set) var isReading = true
    package var failure: (any Error)? { nil }

    package func open(for owner: (any ByteStreamOwner)?) { self.owner = owner }
    package func send(_ bytes: ByteBuffer) { onSend(bytes) }
    package func setReading(_ isReading: Bool) { self.isReading = isReading }
    package func closeOutput() { closeWhenSent() }
    package func closeWhenSent() { if !isHandshaking { close() } }

    package func close() {
        let (last, notify) = (owner, onClose)
        (owner, onSend, onClose) = (nil, { _ in }, {})
        queuedBytes = 0
        last?.streamClosed()
        notify()
    }
}

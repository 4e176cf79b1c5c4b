import KVRedisCommands
import KVSockets
import NIOCore

/// The node's end of a TCP connection whose buffers are bounded; it behaves like `SocketStream`.
///
/// All counts are offsets from the start of the connection.
// SENDABLE: the simulator runs in one thread.
final class SimulatedSocket: ByteStream, @unchecked Sendable {
    enum Event {
        /// The node is about to see the input up to `readBytes`.
        case read
        /// Input is waiting, but the node has paused its reading.
        case inputHeld
        case sent(ByteBuffer)
        /// The buffers have taken more of the queued output.
        case flushed
        case filled
        case closed
    }

    let eventLoop: any EventLoop
    let localAddress: SocketAddress? = nil
    let remoteAddress: SocketAddress? = nil
    let failure: (any Error)? = nil
    var onEvent: (Event) -> Void = { _ in }
    /// Chooses how many bytes the next read returns at most.
    var nextReadSize: () -> Int = { .max }
    private(set) var isWritable = true
    /// The input that the client wants to send, that the network has let through, and that the node has read.
    private(set) var (writtenBytes, arrivedBytes, readBytes) = (0, 0, 0)
    /// The output that the node has sent, that the buffers have taken, and that the client has read.
    private(set) var (sentBytes, acceptedBytes, deliveredBytes) = (0, 0, 0)

    /// The bytes that both kernels together hold in one direction.
    private let bufferBytes: Int
    private var owner: (any ByteStreamOwner)?
    private var input = ByteBuffer()
    private var (isReading, isClosing, isClosed) = (true, false, false)

    init(on loop: any EventLoop, bufferBytes: Int) { (eventLoop, self.bufferBytes) = (loop, bufferBytes) }

    // MARK: The client's end

    /// Whether a blocking `send` of the client would have returned.
    var hasTakenAllInput: Bool { writtenBytes <= readBytes + bufferBytes }

    /// Adds a command to the input, and returns its size; the node sees it only after `letArrive`.
    func write(_ words: [String]) -> Int {
        let count = input.writeCommand(words)
        writtenBytes += count
        return count
    }

    func letArrive(upTo end: Int) {
        arrivedBytes = max(arrivedBytes, end)
        readSoon()
    }

    /// Reads output as the client.
    func receive(bytesMax: Int) {
        deliveredBytes += min(bytesMax, acceptedBytes - deliveredBytes)
        if queuedBytes > 0 { eventLoop.execute { [self] in flush() } }
    }

    /// Resets the connection; the node still gets the input that is in the buffers.
    func hangUp() {
        eventLoop.execute { [self] in
            read(bytesMax: .max)
            owner?.streamInputEnded()
            close()
        }
    }

    // MARK: The node's end

    var pendingInputBytes: Int { arrivedBytes - readBytes }
    var queuedBytes: Int { isClosed ? 0 : sentBytes - acceptedBytes }

    func open(for owner: (any ByteStreamOwner)?) {
        self.owner = owner
        readSoon()
    }

    func setReading(_ isReading: Bool) { if !exchange(&self.isReading, with: isReading), isReading { readSoon() } }

    func send(_ bytes: ByteBuffer) {
        guard !isClosed, !isClosing, bytes.readableBytes > 0 else { return }
        let wasEmpty = queuedBytes == 0
        sentBytes += bytes.readableBytes
        if wasEmpty { acceptedBytes = min(sentBytes, deliveredBytes + bufferBytes) }
        onEvent(.sent(bytes))
        if queuedBytes > bufferBytes / 2, exchange(&isWritable, with: false) { onEvent(.filled) }
        if queuedBytes > 0 { owner?.streamQueueChanged() }
    }

    /// The clients close as soon as they see the end of the output.
    func closeOutput() { closeWhenSent() }

    func closeWhenSent() {
        isClosing = true
        if queuedBytes == 0 { close() }
    }

    func close() {
        guard !exchange(&isClosed, with: true) else { return }
        let last = owner.take()
        last?.streamClosed()
        onEvent(.closed)
    }

    /// Ends the session after the run, without running its remaining commands.
    func dispose() {
        onEvent = { _ in }
        (owner as? any SessionTransport)?.close()
    }

    private func readSoon() {
        guard readBytes < arrivedBytes, owner != nil else { return }
        eventLoop.execute { [self] in
            guard isReading else { return onEvent(.inputHeld) }
            read(bytesMax: nextReadSize())
            readSoon()
        }
    }

    private func read(bytesMax: Int) {
        let count = min(bytesMax, bufferBytes, arrivedBytes - readBytes)
        guard count > 0, let owner, let bytes = input.readSlice(length: count) else { return }
        readBytes += count
        onEvent(.read)
        owner.streamReceived(bytes)
    }

    private func flush() {
        guard queuedBytes > 0 else { return }
        acceptedBytes = min(sentBytes, deliveredBytes + bufferBytes)
        if queuedBytes <= bufferBytes / 4 { isWritable = true }
        onEvent(.flushed)
        owner?.streamQueueChanged()
        if isClosing { closeWhenSent() }
    }
}

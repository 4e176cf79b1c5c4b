package import NIOCore

/// A connection as two streams of bytes, with or without TLS.
///
/// Use it only on its event loop. Any method may call the owner before it returns, and does nothing after a close.
package protocol ByteStream: AnyObject {
    var eventLoop: any EventLoop { get }
    var localAddress: SocketAddress? { get }
    var remoteAddress: SocketAddress? { get }

    /// The number of bytes that the socket has not accepted yet.
    var queuedBytes: Int { get }
    /// False while so much is queued that the owner should stop producing output.
    var isWritable: Bool { get }
    /// A count that grows whenever the other side reads; it costs a system call.
    var deliveredBytes: Int { get }
    /// An upper bound on the input that has reached this host, but not yet the owner; it costs a system call.
    var pendingInputBytes: Int { get }
    /// Whether the end of the input has reached this host, even if the owner has yet to learn of it; it costs a system call.
    var hasEndArrived: Bool { get }
    /// The error that has broken the connection, if any.
    var failure: (any Error)? { get }

    /// Starts reading, and keeps the owner alive until the close; without an owner, input is dropped.
    func open(for owner: (any ByteStreamOwner)?)

    /// Writes what the socket accepts, and queues the rest.
    func send(_ bytes: ByteBuffer)

    /// Pauses or resumes reading.
    ///
    /// Once the other side has finished sending, the rest of its input arrives even during a pause.
    func setReading(_ isReading: Bool)

    /// Ends the output after the queued bytes, and keeps reading.
    func closeOutput()

    /// Closes once the socket has accepted the queued bytes.
    func closeWhenSent()

    /// Closes now, and drops the queued bytes.
    func close()
}

// The defaults suit a stream that never holds back input.
extension ByteStream {
    package var pendingInputBytes: Int { 0 }
    package var hasEndArrived: Bool { false }
}

package protocol ByteStreamOwner: AnyObject {
    /// How many reads of 64 KiB the stream gets in a turn, before it must let the other sockets go first.
    var readsPerTurn: Int { get }
    /// Whether the other side is a node, whose input never waits for that of clients.
    var isPeer: Bool { get }

    /// Copy the bytes that you keep, because all streams of a loop read into one large buffer.
    func streamReceived(_ bytes: ByteBuffer)

    func streamInputEnded()

    /// `queuedBytes` has changed, and perhaps `isWritable`.
    func streamQueueChanged()

    /// The last call, whichever side has closed the stream.
    func streamClosed()
}

extension ByteStreamOwner {
    package var readsPerTurn: Int { 4 }
    package var isPeer: Bool { false }
}

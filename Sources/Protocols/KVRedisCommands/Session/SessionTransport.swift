package import NIOCore

/// Carries a session's replies to its client: over a socket, or into a buffer.
///
/// The session calls it on its event loop, once for each flush rather than for each command.
package protocol SessionTransport: AnyObject {
    func send(_ bytes: ByteBuffer)

    /// Closes once the output has been delivered; with `lingering`, the client first gets time to read a final error.
    func finish(lingering: Bool)

    /// Closes without waiting, and calls `RedisSession.transportClosed`.
    func close()

    /// Whether the connection is being kept open only so that the client can read a final error.
    var isLingering: Bool { get }

    /// Resumes reading from the connection, which was paused while `RedisSession.wantsInput` was false.
    func resumeReading()

    /// An upper bound on the input that has reached this host, but not yet the session.
    var pendingInputBytes: Int { get }

    /// Whether the client has closed its side, even if the session has yet to learn of it.
    var hasEndArrived: Bool { get }

    /// Whether the session should pause, given that it holds `bytes` of output in addition to the backlog.
    func isCongested(adding bytes: Int) -> Bool

    /// Records bytes that were sent while the transport was not writable.
    func countUnread(_ bytes: Int)

    /// Updates the backlog by subtracting the bytes that the client has read since the last count.
    func recountUnread()
}

// The defaults suit a transport that takes all output immediately.
extension SessionTransport {
    package var isLingering: Bool { false }
    package func finish(lingering: Bool) { close() }
    package func resumeReading() {}
    package var pendingInputBytes: Int { 0 }
    package var hasEndArrived: Bool { false }
    package func isCongested(adding bytes: Int) -> Bool { false }
    package func countUnread(_ bytes: Int) {}
    package func recountUnread() {}
}

/// The output that a transport has accepted but not yet delivered.
package struct OutputBacklog {
    package var isWritable = true
    /// Bytes that were sent while the transport was not writable.
    package var unreadBytes = 0
    /// All undelivered bytes.
    package var queuedBytes = 0

    var isSocketFull: Bool { !isWritable || queuedBytes > 0 }
}

/// A client's recent activity, which the transport uses to check timeouts.
///
/// Times are nanoseconds of uptime.
package struct ClientActivity {
    /// When the last complete command arrived, or else when the client connected.
    package let commandAt: UInt64
    /// When the client last received output; time spent waiting for that output does not count as idle.
    package let answeredAt: UInt64
    /// When an incomplete command began to arrive; nil if there is none.
    package let incompleteSince: UInt64?
    /// Whether the client is waiting for a response from this node.
    package let isWaiting: Bool
    package let expectsPushes: Bool
}

import KVListening
package import KVRequests
package import NIOCore

package struct GRPCSettings: Sendable {
    /// The maximum number of open connections; further connections wait in the listen queue.
    package var connectionsMax = 10_000
    /// The maximum number of concurrent calls on one connection, as advertised to clients.
    package var streamsMax = 128
    /// The maximum number of unanswered requests in a pipeline; at this limit, the server pauses reading.
    package var pipelineMax: Int {
        get { live.pipelineMax }
        set { live.pipelineMax = newValue }
    }
    /// The limit on pipeline responses that clients have not read yet, in bytes across all connections.
    package var unreadBytesMax = 512 << 20
    /// The maximum total size of partly received messages across all connections.
    package var unfinishedBytesMax = 512 << 20
    /// The buffer budget shared by all of the node's listeners; nil if only this listener's limits apply.
    package var buffers: ByteBudget?
    /// The node's memory for replies; nil if replies never wait for memory.
    package var replies: ReplyBudget?
    /// The limit on concurrent health watches.
    ///
    /// They need no login, so without a limit they could occupy all connections.
    package var watchesMax = 1_024
    /// How long a connection may stay open while it has no active calls.
    package var idleTimeout: Duration = .seconds(300)
    /// How long a client may take to finish a message that it has started.
    package var messageTimeout: Duration {
        get { live.inputTimeout }
        set { live.inputTimeout = newValue }
    }
    /// How long a client may leave an answer unread.
    package var writeTimeout: Duration {
        get { live.writeTimeout }
        set { live.writeTimeout = newValue }
    }
    /// How long a connection may be silent before the server pings it.
    package var keepaliveInterval: Duration = .seconds(60)
    /// How long the client may take to answer a keepalive ping.
    package var keepaliveTimeout: Duration = .seconds(20)
    /// The HTTP/2 flow-control window of each call and each connection.
    package var windowBytes = 1 << 20
    /// The approximate size of one message of a scan.
    package var scanMessageBytes = 256 << 10
    /// The number of keys in one page of a scan.
    package var scanPageLimit = 1_000
    /// How often a health watch checks for a change.
    package var healthInterval: Duration = .seconds(1)
    /// Calls that take at least this long are logged as slow; 0 turns that off.
    package var slowNanoseconds: UInt64 {
        get { live.slowNanoseconds }
        set { live.slowNanoseconds = newValue }
    }
    /// How long a shutdown lets calls finish.
    package var stopDeadline: Duration = .seconds(5)
    /// Adds TLS to a new connection; nil for plaintext.
    package var secure: (@Sendable (any Channel) throws -> Void)?
    /// The limits that can change at run time, which all copies of these settings share.
    let live = ListenerLimits(inputTimeout: .seconds(30), writeTimeout: .seconds(60))

    package init() {}

    /// Takes the limits that can change at run time from `changed`.
    package func follow(_ changed: GRPCSettings) { live.follow(changed.live) }

    /// Makes a listener's budget for answers that have not been written to a socket.
    package func makeUnreadBudget() -> ByteBudget {
        ByteBudget(bytesMax: unreadBytesMax, partOf: replies?.unread ?? buffers)
    }
}

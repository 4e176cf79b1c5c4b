package import KVBase
package import KVSockets

/// A host name or IP address (without brackets), and a port.
package struct PeerAddress: Hashable, Sendable, CustomStringConvertible {
    /// The host name or IP address; a name is resolved again for every connection.
    package let host: String
    /// The TCP port; for a listener, 0 lets the operating system choose a free port.
    package let port: Int

    package init(host: String, port: Int) {
        self.host = host
        self.port = port
    }

    /// Parses `host:port` or `[host]:port`.
    package init?(_ text: String) {
        guard let colon = text.lastIndex(of: ":"), let port = Int(text[text.index(after: colon)...]),
            (0...65_535).contains(port)
        else { return nil }
        var host = text[..<colon]
        if host.hasPrefix("["), host.hasSuffix("]") { host = host.dropFirst().dropLast() }
        guard !host.isEmpty else { return nil }
        self.init(host: String(host), port: port)
    }

    /// `host:port`, with an IPv6 host in brackets.
    package var description: String { host.utf8.contains(UInt8(ascii: ":")) ? "[\(host)]:\(port)" : "\(host):\(port)" }
}

package struct PeerSettings: Sendable {
    /// How long a connection may take to open, handshake included.
    package var connectTimeout = Duration.seconds(1)
    /// How long a closing connection waits for the peer to read the last frame.
    package var closeTimeout = Duration.seconds(2)
    /// A connection is closed after this long without input; the ping interval is a quarter of this.
    package var idleTimeout = Duration.seconds(2)
    /// The first redial delay, which doubles up to `backOffMax`; jitter shortens each delay by up to half.
    package var backOffMin = Duration.milliseconds(50)
    package var backOffMax = Duration.seconds(1)
    /// The maximum number of bytes queued for one peer; further messages to that peer are dropped.
    package var queueBytesMax = 64 * 1024 * 1024
    /// The frame size limit: the largest entry, plus 1 MiB for the envelope and accompanying messages.
    package var frameBytesMax = Limits.entryBytesMax + 1024 * 1024
    /// How fast the bulk connection to one node sends.
    package var bulkBytesPerSecond = 64 * 1024 * 1024
    /// The maximum number of bytes queued for the bulk connection to one peer.
    package var bulkQueueBytesMax = 8 * 1024 * 1024
    /// A bulk connection that had nothing to send for this long is closed.
    package var bulkIdleTimeout = Duration.seconds(10)

    /// Wraps an accepted stream in TLS; nil if peers use plaintext.
    package var secureAccepted: (@Sendable (any ByteStream) -> any ByteStream)?
    /// Wraps a stream in TLS that was dialed with the given host name or address.
    package var secureDialed: (@Sendable (any ByteStream, String) -> any ByteStream)?

    /// Returns the nodes that the peer's certificate names, if any; called on the event loop.
    package var certifiedNodes: (@Sendable (any ByteStream) -> [NodeID]?)?

    package init() {}
}

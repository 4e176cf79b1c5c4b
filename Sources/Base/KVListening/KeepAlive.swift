import Glibc
package import NIOCore

/// TCP keepalive probes, which preserve the NAT entries of idle connections and detect dead hosts.
package enum KeepAlive {
    /// The default delay before the first probe, which matches Redis.
    ///
    /// The operating system's default is two hours.
    package static let usualDelay = Duration.seconds(300)
    private static let probeCount: CInt = 3
    /// The longest delay that Linux accepts.
    private static let secondsMax: Int64 = 32_767

    /// Starts probing after `delay` of silence, and drops the connection after twice that time.
    ///
    /// A delay of zero disables probes. Call this on the channel's event loop.
    package static func start(on channel: any Channel, after delay: Duration) throws {
        try (channel as? any NIOTransportAccessibleChannelCore<NIOBSDSocket.Handle>)?.withUnsafeTransport {
            try start(on: $0, after: delay)
        }
    }

    /// Like the other `start`, for a socket; if it listens, its connections inherit the options.
    package static func start(on socket: CInt, after delay: Duration) throws {
        guard delay > .zero else { return }
        let (seconds, tcp) = (CInt(min(max(1, delay.components.seconds), secondsMax)), CInt(IPPROTO_TCP))
        try setOption(of: socket, tcp, TCP_KEEPIDLE, to: seconds)
        try setOption(of: socket, tcp, TCP_KEEPINTVL, to: max(1, seconds / probeCount))
        try setOption(of: socket, tcp, TCP_KEEPCNT, to: probeCount)
        try setOption(of: socket, SOL_SOCKET, SO_KEEPALIVE, to: 1)
    }
}

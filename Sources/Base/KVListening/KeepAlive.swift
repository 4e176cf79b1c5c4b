import Glibc
package import NIOCore

/// TCP keepalive probes, which preserve the NAT entries of idle connections and detect dead hosts.
package enum KeepAlive {
    /// The default delay before the first probe, which matches Redis.
    ///
    /// The operating system's default is two hours.
    package static let usualDelay = Duration.seconds(300)
    private static let probeCount = 3

    /// Starts probing after `delay` of silence, and drops the connection after twice that time.
    ///
    /// A delay of zero disables probes. Call this on the channel's event loop.
    package static func start(on channel: any Channel, after delay: Duration) throws {
        guard delay > .zero, channel is any SocketOptionProvider, let options = channel.syncOptions else { return }
        let seconds = Int(clamping: max(1, delay.components.seconds))
        for (name, value) in [
            (TCP_KEEPIDLE, seconds), (TCP_KEEPINTVL, max(1, seconds / probeCount)), (TCP_KEEPCNT, probeCount),
        ] {
            try options.setOption(.tcpOption(.init(rawValue: name)), value: value)
        }
        try options.setOption(.socketOption(.so_keepalive), value: 1)
    }
}

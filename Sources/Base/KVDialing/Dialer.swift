package import NIOCore
package import NIOPosix

/// Opens TCP connections to hosts whose names `NameResolver` resolves.
package enum Dialer {
    /// Tries a host's addresses; resolving its name and connecting may each take `timeout`.
    ///
    /// `configure` adds the caller's options and handlers. The future fails with a `NameError` or SwiftNIO's error.
    package static func connect(
        host: String,
        port: Int,
        timeout: TimeAmount,
        on loop: any EventLoop,
        configure: @escaping @Sendable (ClientBootstrap) -> ClientBootstrap
    ) -> EventLoopFuture<any Channel> {
        NameResolver.shared.addresses(of: host, within: timeout, on: loop).flatMap { addresses in
            configure(ClientBootstrap(group: loop))
                .connectTimeout(timeout)
                .channelOption(.tcpOption(.tcp_nodelay), value: 1)
                .resolver(KnownAddresses(addresses: addresses, loop: loop))
                .connect(host: host, port: port)
        }
    }
}

/// Hands resolved addresses to SwiftNIO, which alternates between IPv6 and IPv4.
private struct KnownAddresses: Resolver, Sendable {
    let addresses: [SocketAddress]
    let loop: any EventLoop

    func initiateAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> { answer(.inet, port) }

    func initiateAAAAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> { answer(.inet6, port) }

    func cancelQueries() {}

    private func answer(_ family: NIOBSDSocket.ProtocolFamily, _ port: Int) -> EventLoopFuture<[SocketAddress]> {
        var found = addresses.filter { $0.protocol == family }
        for position in found.indices { found[position].port = port }
        return loop.makeSucceededFuture(found)
    }
}

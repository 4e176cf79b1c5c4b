import Glibc
import KVListening
import NIOCore
import NIOPosix
import Testing

@Test func `a socket is probed after five minutes of silence`() async throws {
    let channel = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton).bind(
        host: "127.0.0.1",
        port: 0
    ).get()
    try await channel.eventLoop.submit { try KeepAlive.start(on: channel, after: KeepAlive.usualDelay) }.get()
    #expect(try await channel.getOption(.socketOption(.so_keepalive)).get() == 1)
    #expect(try await channel.getOption(.tcpOption(.init(rawValue: TCP_KEEPIDLE))).get() == 300)
    try await channel.close()
}

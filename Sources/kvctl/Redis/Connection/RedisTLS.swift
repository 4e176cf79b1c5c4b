import NIOCore
import NIOEmbedded
import NIOSSL

/// The TLS settings for the connections to a Redis source.
struct RedisTLS: Sendable {
    private let context: NIOSSLContext
    /// The host in `--from`.
    private let givenHost: String

    init(_ tls: SourceTLS, givenHost: String) { (context, self.givenHost) = (tls.context, givenHost) }

    /// Starts a handshake with the server `host`, which is connected at `peer`.
    ///
    /// The certificate must name the host or the peer's address. Clusters and sentinels announce addresses that are
    /// often not in the certificates, so the host in `--from` is accepted for such a server too.
    func session(host: String, peer: SocketAddress) throws -> TLSSession {
        // SNI allows neither IP addresses nor a trailing dot.
        let name = [host, givenHost].first { (try? SocketAddress(ipAddress: $0, port: 0)) == nil }
        let plainName = name.map { $0.hasSuffix(".") ? String($0.dropLast()) : $0 }
        return try TLSSession(NIOSSLClientHandler(context: context, serverHostname: plainName), peer: peer)
    }
}

/// Encrypts and decrypts one connection in memory, so that its socket can stay blocking.
///
/// Use it only on the thread that created it.
final class TLSSession {
    private let channel = EmbeddedChannel()

    fileprivate init(_ handler: NIOSSLClientHandler, peer: SocketAddress) throws {
        try channel.pipeline.syncOperations.addHandler(handler)
        channel.connect(to: peer, promise: nil)
    }

    deinit {
        // Mark the channel as inactive first, so that closing it does not wait for the server's final message.
        channel.pipeline.fireChannelInactive()
        channel.close(promise: nil)
        channel.embeddedEventLoop.advanceTime(by: .hours(1))
    }

    /// Queues plaintext, which is held back until the handshake has succeeded.
    func write(_ bytes: [UInt8]) { channel.writeAndFlush(ByteBuffer(bytes: bytes), promise: nil) }

    /// Returns the plaintext that these bytes from the server complete, which may be none.
    func decrypt(_ bytes: [UInt8]) throws -> [UInt8] {
        // A closed channel has no handlers, and would return the bytes unchanged.
        guard channel.isActive else { throw ChannelError.ioOnClosedChannel }
        try channel.writeInbound(ByteBuffer(bytes: bytes))
        var plaintext: [UInt8] = []
        while let piece = try channel.readInbound(as: ByteBuffer.self) { plaintext += Array(buffer: piece) }
        return plaintext
    }

    /// The bytes that must now be sent to the server.
    func takeOutput() throws -> [UInt8] {
        var output: [UInt8] = []
        while let piece = try channel.readOutbound(as: ByteBuffer.self) { output += Array(buffer: piece) }
        return output
    }
}

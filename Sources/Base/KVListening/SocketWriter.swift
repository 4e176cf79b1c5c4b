import Glibc
package import NIOCore

/// Writes directly to a channel's socket while the channel has nothing queued, bypassing the pipeline.
///
/// Bytes that the socket does not accept go to the channel, which still handles slow readers and reports errors. All
/// writes must go through this object. Do not use it if a handler, such as TLS, transforms the bytes.
///
/// Confined to the channel's event loop.
package final class SocketWriter {
    private let channel: any Channel
    /// The channel, cast once to access its socket.
    ///
    /// `withUnsafeTransportIfAvailable` would repeat the cast for each write, which costs microseconds.
    private let socket: any NIOTransportAccessibleChannelCore<NIOBSDSocket.Handle>
    /// How many writes the channel has not finished; later bytes must not overtake them.
    private var queuedCount = 0

    /// Nil if the channel has no socket.
    package init?(_ channel: any Channel) {
        guard let socket = channel as? any NIOTransportAccessibleChannelCore<NIOBSDSocket.Handle> else { return nil }
        self.channel = channel
        self.socket = socket
    }

    /// Writes and flushes.
    ///
    /// - Returns: nil if the socket took all bytes immediately; otherwise the future of the channel's write.
    @discardableResult
    package func write(_ bytes: ByteBuffer) -> EventLoopFuture<Void>? {
        let sent = queuedCount == 0 ? send(bytes) : 0
        guard sent < bytes.readableBytes else { return nil }
        var rest = bytes
        rest.moveReaderIndex(forwardBy: sent)
        queuedCount += 1
        let written = channel.writeAndFlush(rest)
        written.assumeIsolated().whenComplete { _ in self.queuedCount -= 1 }
        return written
    }

    /// How many bytes the socket took; 0 if it is full, broken or closed.
    private func send(_ bytes: ByteBuffer) -> Int {
        let sent = try? socket.withUnsafeTransport { descriptor in
            bytes.withUnsafeReadableBytes { Glibc.send(descriptor, $0.baseAddress, $0.count, Self.flags) }
        }
        return max(0, sent ?? 0)
    }

    private static var flags: CInt { CInt(MSG_DONTWAIT | MSG_NOSIGNAL) }
}

import Glibc
import KVDialing
import KVListening
package import NIOCore
import NIOPosix

/// Opens TCP connections with `Dialer`, and takes their sockets from SwiftNIO.
package enum SocketDialer {
    /// Calls `completion` on `loop`; it must open or close the stream.
    package static func dial(
        host: String,
        port: Int,
        timeout: TimeAmount,
        on loop: any EventLoop,
        completion: @escaping @Sendable (Result<any ByteStream, any Error>) -> Void
    ) {
        SocketSet.of(loop).flatMap { set in
            Dialer.connect(host: host, port: port, timeout: timeout, on: loop) {
                $0.channelOption(.autoRead, value: false)
            }.and(value: set)
        }.whenComplete { connected in
            completion(connected.flatMap { channel, set in Result { try takeSocket(of: channel, into: set) } })
        }
    }

    private static func takeSocket(of channel: any Channel, into set: SocketSet) throws -> any ByteStream {
        defer { channel.close(promise: nil) }
        let copy = try channel.pipeline.syncOperations.withUnsafeTransportIfAvailable { (socket: NIOBSDSocket.Handle) in
            try checkedCall("fcntl", fcntl(socket, F_DUPFD_CLOEXEC, 0))
        }
        guard let copy else { throw ChannelError.operationUnsupported }
        return SocketStream(copy, in: set, local: channel.localAddress, remote: channel.remoteAddress)
    }
}

import Glibc
package import NIOCore
import NIOPosix

/// One socket that listens, as several event loops hold it: each accepts from it by a descriptor of its own, which its channel closes.
package struct SharedSocket: Sendable {
    private static let backlog: CInt = 1_024

    /// Where it listens.
    package let address: SocketAddress
    /// One for each loop, in which it is to be given to a channel, or closed.
    package let descriptors: [CInt]

    /// Listens; `loop` is needed only meanwhile.
    /// - Throws: what the system says where it cannot.
    package init(listeningOn host: String, _ port: Int, for count: Int, by loop: any EventLoop) async throws {
        let channel = try await ServerBootstrap(group: loop)
            .serverChannelOption(.autoRead, value: false)
            .serverChannelOption(.backlog, value: Self.backlog)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .bind(host: host, port: port)
            .get()
        (address, descriptors) = try await loop.submit {
            defer { channel.close(promise: nil) }
            guard let address = channel.localAddress else { throw ChannelError.unknownLocalAddress }
            return (address, try Self.copies(of: channel, count))
        }.get()
    }

    private static func copies(of channel: any Channel, _ count: Int) throws -> [CInt] {
        let copies = try channel.pipeline.syncOperations.withUnsafeTransportIfAvailable {
            (socket: NIOBSDSocket.Handle) in
            try (0..<count).map { _ in
                let copy = fcntl(socket, F_DUPFD_CLOEXEC, 0)
                guard copy >= 0 else { throw IOError(errnoCode: errno, reason: "fcntl") }
                return copy
            }
        }
        return copies ?? []
    }

    /// Gives the queue of who waits its length again, which a channel over a descriptor makes shorter.
    package static func restoreBacklog(_ descriptor: CInt) { Glibc.listen(descriptor, backlog) }

    /// For a listener that is stopped before its channels are there.
    package func close() { for descriptor in descriptors { Self.close(descriptor) } }

    /// For a loop that is stopped before its channel is there.
    package static func close(_ descriptor: CInt) { Glibc.close(descriptor) }
}

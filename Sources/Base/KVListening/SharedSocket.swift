import Glibc
package import NIOCore
import NIOPosix

/// A listening socket shared by several event loops.
///
/// Each loop accepts through its own descriptor, which its channel closes.
package struct SharedSocket: Sendable {
    private static let backlog: CInt = 1_024

    package let address: SocketAddress
    /// One file descriptor for each event loop.
    ///
    /// Each loop must either hand its descriptor to a channel or close the descriptor.
    package let descriptors: [CInt]

    /// Starts listening; `loop` is used only during this call.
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
            try (0..<count).map { _ in try checkedCall("fcntl", fcntl(socket, F_DUPFD_CLOEXEC, 0)) }
        }
        return copies ?? []
    }

    /// Restores the listen backlog, which NIO shortens when it creates a channel from a descriptor.
    package static func restoreBacklog(_ descriptor: CInt) { Glibc.listen(descriptor, backlog) }

    /// Closes all descriptors if the listener stops before its channels exist.
    package func close() { for descriptor in descriptors { Self.close(descriptor) } }

    /// Closes the descriptor of an event loop that stopped before a channel could take ownership of the descriptor.
    package static func close(_ descriptor: CInt) { Glibc.close(descriptor) }
}

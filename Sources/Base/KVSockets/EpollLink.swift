import CEpoll
import Glibc
import KVListening
import NIOCore
import NIOPosix

/// Makes a SwiftNIO loop watch an epoll set, so that the set's sockets need no thread of their own.
///
/// SwiftNIO watches only descriptors that it reads, and an epoll set cannot be read. But Linux ties a registration to
/// the open file, not to the descriptor's number; see epoll(7). So SwiftNIO registers a duplicate of the set, and that
/// number is then redirected to an input that never runs dry. The loop reads from it whenever the set has events.
///
/// SENDABLE: used only on its event loop.
final class EpollLink: ChannelDuplexHandler, @unchecked Sendable {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = Never

    private let sockets: SocketSet
    /// The descriptor that the channel owns.
    private let duplicate: CInt

    private init(_ sockets: SocketSet, duplicate: CInt) { (self.sockets, self.duplicate) = (sockets, duplicate) }

    /// Links a set that is still empty, until its loop shuts down.
    static func link(_ sockets: SocketSet) throws -> EventLoopFuture<Void> {
        let duplicate = try checkedCall("fcntl", fcntl(sockets.descriptor, F_DUPFD_CLOEXEC, 0))
        return NIOPipeBootstrap(group: sockets.eventLoop)
            .channelOption(.recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: 16))
            .channelInitializer { $0.pipeline.addHandler(EpollLink(sockets, duplicate: duplicate)) }
            .takingOwnershipOfDescriptor(input: duplicate)
            .flatMapThrowing { _ in
                let input = try checkedCall("eventfd", kv_endless_input())
                defer { Glibc.close(input) }
                try checkedCall("dup3", kv_redirect(duplicate, input))
            }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { sockets.poll() }

    func channelReadComplete(context: ChannelHandlerContext) {}

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        if mode == .all, context.channel.isActive {
            // Removing the registration needs the file that was registered.
            kv_redirect(duplicate, sockets.descriptor)
            sockets.closeAll()
        }
        context.close(mode: mode, promise: promise)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // A loop that is shutting down refuses the registration, and `link` reports that error.
        guard context.channel.isActive else { return }
        // A node that kept running would look healthy, but never answer these clients.
        preconditionFailure("an event loop has stopped watching its sockets: \(error)")
    }
}

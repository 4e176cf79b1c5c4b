import Glibc
import NIOCore
import NIOPosix

/// Runs an action right after an event loop has polled its sockets, by making one of them readable.
///
/// SENDABLE: used only on that loop.
final class PollSignal: ChannelInboundHandler, @unchecked Sendable {
    typealias InboundIn = ByteBuffer

    private let action: @Sendable () -> Void
    /// The end of a socket pair whose other end the loop reads.
    private let sender: CInt

    /// Returns nil if the process has no descriptors left.
    init?(on loop: any EventLoop, _ action: @escaping @Sendable () -> Void) {
        var ends: [CInt] = [0, 0]
        guard socketpair(AF_UNIX, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends) == 0 else { return nil }
        (self.action, sender) = (action, ends[0])
        NIOPipeBootstrap(group: loop)
            .channelInitializer { $0.pipeline.addHandler(self) }
            .takingOwnershipOfDescriptor(input: ends[1])
            .flatMap(\.closeFuture)
            // A signal may be unread when the loop shuts down.
            .whenComplete { _ in loop.execute(action) }
    }

    deinit { close(sender) }

    /// Returns false if the loop no longer listens.
    func raise() -> Bool { send(sender, "!", 1, CInt(MSG_DONTWAIT | MSG_NOSIGNAL)) == 1 }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { context.eventLoop.execute(action) }
}

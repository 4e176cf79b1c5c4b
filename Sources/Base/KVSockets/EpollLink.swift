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
/// SwiftNIO does not promise to keep working this way, so each link tests itself before it is used.
///
/// SENDABLE: used only on its event loop.
final class EpollLink: ChannelDuplexHandler, @unchecked Sendable {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = Never

    private let sockets: SocketSet
    /// The descriptor that the channel owns.
    private let duplicate: CInt
    /// How often the loop has read during the test; nil once the test has passed.
    private var testReads: Int? = 0

    private init(_ sockets: SocketSet, duplicate: CInt) { (self.sockets, self.duplicate) = (sockets, duplicate) }

    /// Links a set that is still empty, until its loop shuts down.
    static func link(_ sockets: SocketSet) throws -> EventLoopFuture<Void> {
        let duplicate = try checkedCall("fcntl", fcntl(sockets.descriptor, F_DUPFD_CLOEXEC, 0))
        let link = EpollLink(sockets, duplicate: duplicate)
        return NIOPipeBootstrap(group: sockets.eventLoop)
            .channelOption(.recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: 16))
            .channelInitializer { $0.pipeline.addHandler(link) }
            .takingOwnershipOfDescriptor(input: duplicate)
            .flatMapThrowing { _ in
                let input = try checkedCall("eventfd", kv_endless_input())
                defer { Glibc.close(input) }
                try checkedCall("dup3", kv_redirect(duplicate, input))
            }
            .flatMap { link.test() }
    }

    /// Checks that the loop reads nothing while the set is empty, and reads once the set has an event.
    private func test() -> EventLoopFuture<Void> {
        nextTurn().flatMapThrowing { [self] in
            guard testReads == 0 else { throw BrokenLink(symptom: "reads although no socket is ready") }
            // The endless input is always ready, so it stands in for a socket.
            try checkedCall("epoll_ctl", kv_epoll_set(sockets.descriptor, duplicate, KV_READABLE, 1))
        }.flatMap { self.awaitRead(turnsLeft: 1_000) }
    }

    /// Counts turns and not time, so that a paused process does not fail the test.
    private func awaitRead(turnsLeft: Int) -> EventLoopFuture<Void> {
        let loop = sockets.eventLoop
        if testReads != 0 {
            kv_epoll_remove(sockets.descriptor, duplicate)
            testReads = nil
            return loop.makeSucceededVoidFuture()
        }
        guard turnsLeft > 0 else { return loop.makeFailedFuture(BrokenLink(symptom: "does not notice a ready socket")) }
        return nextTurn().flatMap { self.awaitRead(turnsLeft: turnsLeft - 1) }
    }

    private func nextTurn() -> EventLoopFuture<Void> {
        sockets.eventLoop.scheduleTask(in: .milliseconds(1)) {}.futureResult
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if let reads = testReads { testReads = reads + 1 } else { sockets.poll() }
    }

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

/// The SwiftNIO in this program does not work as `EpollLink` assumes.
private struct BrokenLink: Error, CustomStringConvertible {
    let symptom: String

    var description: String {
        "this build cannot serve connections, because its SwiftNIO \(symptom): "
            + "build again with the library versions of a working release (docs/operations/install.md)"
    }
}

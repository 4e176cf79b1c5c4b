import Glibc
package import KVTelemetry
package import Logging
package import NIOCore

/// Pauses accepting while the process is short of file descriptors or other system resources.
///
/// New connections wait in the listen backlog, so that some descriptors remain for the node's files. Without the pause,
/// the event loop would spin on the failing accept. Accept errors are not passed down the pipeline, because they would
/// stop a listener that reads its connections from an `AsyncSequence`. An error that affects only one connection causes
/// no pause.
///
/// This must be the first handler of the listening channel.
/// SENDABLE: used only on that channel's event loop.
package final class AcceptPause: ChannelDuplexHandler, @unchecked Sendable {
    package typealias InboundIn = any Channel
    package typealias InboundOut = any Channel
    package typealias OutboundIn = Never
    package typealias OutboundOut = Never

    private static let rest = TimeAmount.milliseconds(100)
    private static let silence = TimeAmount.minutes(1)

    private let logger: Logger
    private let failures: Counter?
    private let callers: DescriptorReserve.Callers
    private var context: ChannelHandlerContext?
    private var isResting = false
    private var warnedAt: NIODeadline?

    private init(_ logger: Logger, _ failures: Counter?, _ callers: DescriptorReserve.Callers) {
        self.logger = logger
        self.failures = failures
        self.callers = callers
    }

    /// Installs the handler on a listening channel, from any thread.
    ///
    /// `failures` counts the connections that could not be accepted.
    package static func add(
        to channel: any Channel,
        _ logger: Logger,
        _ failures: Counter? = nil,
        for callers: DescriptorReserve.Callers = .clients
    ) -> EventLoopFuture<Void> {
        channel.eventLoop.submit {
            try channel.pipeline.syncOperations.addHandler(
                AcceptPause(logger, failures, callers),
                position: .first
            )
        }
    }

    package func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    package func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    package func read(context: ChannelHandlerContext) {
        guard DescriptorReserve.isReached(by: callers) else { return context.read() }
        warn("the remaining file descriptors are reserved for files", context.channel.localAddress)
        context.eventLoop.assumeIsolated().scheduleTask(in: Self.rest) { [self] in
            // The context is nil if the channel was closed during the pause.
            if let context = self.context { read(context: context) }
        }
    }

    package func errorCaught(context: ChannelHandlerContext, error: any Error) {
        failures?.add()
        guard let code = (error as? IOError)?.errnoCode, Self.isShortage(code) else {
            logger.debug("could not accept a connection", metadata: .keys([.error: "\(error)"]))
            return
        }
        warn("\(error)", context.channel.localAddress)
        guard !isResting else { return }
        isResting = true
        let listening = context.channel.syncOptions
        // The failed read is still pending, so turn off `autoRead` to stop the loop from polling the socket.
        guard (try? listening?.setOption(.autoRead, value: false)) != nil else { return }
        context.eventLoop.assumeIsolated().scheduleTask(in: Self.rest) { [self] in
            isResting = false
            try? listening?.setOption(.autoRead, value: true)
        }
    }

    /// Whether an accept failed because a system resource is exhausted.
    private static func isShortage(_ code: CInt) -> Bool {
        switch code {
        case EMFILE, ENFILE, ENOBUFS, ENOMEM: true
        default: false
        }
    }

    private func warn(_ reason: String, _ address: SocketAddress?) {
        let now = NIODeadline.now()
        if let warnedAt, now - warnedAt < Self.silence { return }
        warnedAt = now
        logger.warning(
            "accepting connections is paused: raise the limit of open files (LimitNOFILE, ulimit -n) or lower limits.connections",
            metadata: .keys([.address: address.map { "\($0)" } ?? "?", .error: reason])
        )
    }
}

import Glibc
package import KVTelemetry
package import Logging
package import NIOCore

/// Lets a listener rest while the process is short of file descriptors, or of what else the system needs for a connection.
///
/// Who connects waits in the listen queue then. Clients leave some descriptors to the node's own files. Where the system has none to give,
/// the event loop would otherwise try again at once, for as long as it lasts; and passed on, the error would end listeners that take their
/// connections as a sequence. What goes wrong with one connection only is nobody else's matter and makes no pause.
///
/// It stands first on the listening channel. SENDABLE: touched on that channel's event loop only.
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

    /// Makes a listening channel rest where it must, from its own loop or another thread.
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
            // Closed by now, it accepts nothing more.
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
        // The read that failed stays asked for: without `autoRead` the loop does not look at the socket.
        guard (try? listening?.setOption(.autoRead, value: false)) != nil else { return }
        context.eventLoop.assumeIsolated().scheduleTask(in: Self.rest) { [self] in
            isResting = false
            try? listening?.setOption(.autoRead, value: true)
        }
    }

    /// Whether an accept failed for want of what other connections, or the process itself, hold.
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

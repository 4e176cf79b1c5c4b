import Glibc
package import KVTelemetry
package import Logging
package import NIOCore

/// Decides when a listener pauses, because the process is short of file descriptors or other system resources.
///
/// New connections wait in the listen backlog, so that some descriptors remain for the node's files. Without the pause,
/// the event loop would spin on the failing accept.
package struct AcceptPolicy: Sendable {
    package static let pause = TimeAmount.milliseconds(100)
    private static let silence = TimeAmount.minutes(1)

    private let logger: Logger
    private let failures: Counter?
    private let callers: DescriptorReserve.Callers
    private var warnedAt: NIODeadline?

    /// `failures` counts the connections that could not be accepted.
    package init(_ logger: Logger, _ failures: Counter?, for callers: DescriptorReserve.Callers = .clients) {
        (self.logger, self.failures, self.callers) = (logger, failures, callers)
    }

    package mutating func mayAccept(at address: SocketAddress?) -> Bool {
        guard DescriptorReserve.isReached(by: callers) else { return true }
        warn("the remaining file descriptors are reserved for files", address)
        return false
    }

    /// Records a failed accept; an error that affects only one connection causes no pause.
    package mutating func pauses(after error: any Error, at address: SocketAddress?) -> Bool {
        failures?.add()
        guard let code = (error as? IOError)?.errnoCode, [EMFILE, ENFILE, ENOBUFS, ENOMEM].contains(code) else {
            logger.debug("could not accept a connection", metadata: .keys([.error: "\(error)"]))
            return false
        }
        warn("\(error)", address)
        return true
    }

    private mutating func warn(_ reason: String, _ address: SocketAddress?) {
        let now = NIODeadline.now()
        if let warnedAt, now - warnedAt < Self.silence { return }
        warnedAt = now
        logger.warning(
            "accepting connections is paused: raise the limit of open files (LimitNOFILE, ulimit -n) or lower limits.connections",
            metadata: .keys([.address: address.map { "\($0)" } ?? "?", .error: reason])
        )
    }
}

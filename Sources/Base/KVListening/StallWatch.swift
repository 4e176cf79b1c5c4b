import Glibc
package import NIOCore

/// Notices a client that has stopped reading its queued output.
///
/// Use it only on the connection's event loop.
package final class StallWatch {
    private static let interval = TimeAmount.milliseconds(250)
    /// A client counts as stalled after this many consecutive checks without progress.
    private static let idleChecksMax = 8

    private var lastDelivered = 0
    private var idleChecks = 0
    private var isWatching = false

    package init() {}

    /// The number of bytes in a socket's send buffer.
    ///
    /// That buffer shows the progress of a slow reader, whose socket can take seconds to become writable again.
    package static func bytesInKernel(of socket: CInt) -> Int {
        var count: CInt = 0
        _ = ioctl(socket, UInt(TIOCOUTQ), &count)
        return Int(count)
    }

    /// Starts the checks, unless they are running.
    ///
    /// They end when `deliveredBytes` returns nil. `onStall` is called at each check of a stalled client.
    package func watch(on loop: any EventLoop, deliveredBytes: @escaping () -> Int?, onStall: @escaping () -> Void) {
        guard !exchange(&isWatching, with: true) else { return }
        loop.assumeIsolated().scheduleTask(in: Self.interval) { [self] in
            isWatching = false
            guard let delivered = deliveredBytes() else { return }
            idleChecks = exchange(&lastDelivered, with: delivered) == delivered ? idleChecks + 1 : 0
            watch(on: loop, deliveredBytes: deliveredBytes, onStall: onStall)
            if idleChecks >= Self.idleChecksMax { onStall() }
        }
    }
}

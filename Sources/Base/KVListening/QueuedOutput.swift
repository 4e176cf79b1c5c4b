import Glibc
package import NIOCore

/// Tracks the bytes queued for a socket, and closes a stalled connection when memory is short.
///
/// It must be the handler next to the socket.
package final class QueuedOutput: ChannelOutboundHandler {
    package typealias OutboundIn = IOData
    package typealias OutboundOut = IOData

    private static let countedBytesMin = 4 << 10
    private static let interval = TimeAmount.milliseconds(250)
    /// A client counts as stalled after this many consecutive checks without progress.
    private static let idleLooksMax = 8

    private let countsAll: Bool
    private let count: (Int) -> Void
    private let evicts: () -> Bool
    private var queuedBytes = 0
    private var writtenBytes = 0
    private var takenBytes = 0
    private var idleLooks = 0
    private var isLooking = false

    /// Creates a handler that reports each change in the number of queued bytes to the `count` closure.
    ///
    /// The `evicts` closure decides whether to disconnect a stalled client now.
    ///
    /// Small writes are counted only if `countsAll` is true. Pass true if writes go directly to the socket, so that the
    /// channel receives only the bytes that the socket did not accept.
    package init(countsAll: Bool = false, count: @escaping (Int) -> Void, evicts: @escaping () -> Bool) {
        (self.countsAll, self.count, self.evicts) = (countsAll, count, evicts)
    }

    package func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        let bytes = Self.unwrapOutboundIn(data).readableBytes
        writtenBytes += bytes
        guard countsAll || bytes >= Self.countedBytesMin else { return context.write(data, promise: promise) }
        let written = promise ?? context.eventLoop.makePromise()
        queuedBytes += bytes
        count(bytes)
        written.futureResult.assumeIsolated().whenComplete { [self] _ in
            (queuedBytes, idleLooks) = (queuedBytes - bytes, 0)
            count(-bytes)
        }
        context.write(data, promise: written)
    }

    package func flush(context: ChannelHandlerContext) {
        context.flush()
        if queuedBytes > 0, !isLooking { lookLater(context) }
    }

    private func lookLater(_ context: ChannelHandlerContext) {
        isLooking = true
        context.eventLoop.assumeIsolated().scheduleTask(in: Self.interval) { [self] in
            isLooking = false
            guard queuedBytes > 0 else { return }
            let taken = writtenBytes - unsentBytes(of: context.channel)
            (idleLooks, takenBytes) = (taken == takenBytes ? idleLooks + 1 : 0, taken)
            if idleLooks >= Self.idleLooksMax, evicts() { context.close(promise: nil) } else { lookLater(context) }
        }
    }

    /// The number of unsent bytes, including the bytes in the kernel's send buffer.
    ///
    /// That buffer shows the progress of a slow reader, whose socket can take seconds to become writable again.
    private func unsentBytes(of channel: any Channel) -> Int {
        guard let socket = channel as? any NIOTransportAccessibleChannelCore<NIOBSDSocket.Handle> else {
            return queuedBytes
        }
        var inKernel: CInt = 0
        _ = try? socket.withUnsafeTransport { ioctl($0, UInt(TIOCOUTQ), &inKernel) }
        return Int(inKernel) + ((try? channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0)
    }
}

package import NIOCore

/// Tracks the bytes queued for a socket, and closes a stalled connection when memory is short.
///
/// It must be the handler next to the socket.
package final class QueuedOutput: ChannelOutboundHandler {
    package typealias OutboundIn = IOData
    package typealias OutboundOut = IOData

    private static let countedBytesMin = 4 << 10

    private let count: (Int) -> Void
    private let evicts: () -> Bool
    private var queuedBytes = 0
    private var writtenBytes = 0
    private let stalls = StallWatch()

    /// Creates a handler that reports each change in the number of queued bytes to the `count` closure.
    ///
    /// The `evicts` closure decides whether to disconnect a stalled client now.
    package init(count: @escaping (Int) -> Void, evicts: @escaping () -> Bool) {
        (self.count, self.evicts) = (count, evicts)
    }

    package func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        let bytes = Self.unwrapOutboundIn(data).readableBytes
        writtenBytes += bytes
        guard bytes >= Self.countedBytesMin else { return context.write(data, promise: promise) }
        let written = promise ?? context.eventLoop.makePromise()
        queuedBytes += bytes
        count(bytes)
        written.futureResult.assumeIsolated().whenComplete { [self] _ in
            queuedBytes -= bytes
            count(-bytes)
        }
        context.write(data, promise: written)
    }

    package func flush(context: ChannelHandlerContext) {
        context.flush()
        guard queuedBytes > 0 else { return }
        stalls.watch(on: context.eventLoop) { [self] in
            queuedBytes > 0 && context.channel.isActive ? writtenBytes - unsentBytes(of: context.channel) : nil
        } onStall: { [self] in
            if evicts() { context.close(promise: nil) }
        }
    }

    /// The number of unsent bytes, including the bytes in the kernel's send buffer.
    private func unsentBytes(of channel: any Channel) -> Int {
        guard let socket = channel as? any NIOTransportAccessibleChannelCore<NIOBSDSocket.Handle> else {
            return queuedBytes
        }
        let inKernel = (try? socket.withUnsafeTransport(StallWatch.bytesInKernel)) ?? 0
        return inKernel + ((try? channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0)
    }
}

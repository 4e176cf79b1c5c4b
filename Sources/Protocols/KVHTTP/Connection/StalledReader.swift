import NIOCore
import NIOHTTP1

/// Closes a connection whose client does not read its answer: bytes that wait for it would otherwise stay in memory for as long as it likes.
///
/// While something waits it looks four times in each timeout whether any of it left the process. So a client is let go when it read nothing
/// for one timeout to one and a half, and an answer that is read costs no timer of its own.
final class StalledReader: ChannelOutboundHandler {
    typealias OutboundIn = HTTPServerResponsePart
    typealias OutboundOut = HTTPServerResponsePart

    private static let looksMax = 4

    private let interval: TimeAmount
    private let bytesWaiting: (any Channel) -> Int
    /// How many bytes of bodies were written.
    private var written = 0
    /// How many of them had left at the last look.
    private var left = Int.min
    private var looksInVain = 0
    private var look: Scheduled<Void>?
    private var context: ChannelHandlerContext?

    /// `bytesWaiting` says how many bytes a channel has not got rid of.
    init(
        timeout: TimeAmount,
        bytesWaiting: @escaping (any Channel) -> Int = {
            (try? $0.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0
        }
    ) {
        interval = .nanoseconds(max(1, timeout.nanoseconds / Int64(Self.looksMax)))
        self.bytesWaiting = bytesWaiting
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) {
        look?.cancel()
        self.context = nil
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        if case .body(let bytes) = Self.unwrapOutboundIn(data) {
            noteWritten(bytes.readableBytes)
        } else {
            noteWritten(0)
        }
        context.write(data, promise: promise)
    }

    /// So many bytes of an answer are written, also past this handler.
    func noteWritten(_ bytes: Int) {
        written += bytes
        guard look == nil, let context else { return }
        left = .min
        looksInVain = 0
        lookLater(context)
    }

    private func lookLater(_ context: ChannelHandlerContext) {
        look = context.eventLoop.assumeIsolated().scheduleTask(in: interval) { [self] in
            look = nil
            let waiting = bytesWaiting(context.channel)
            guard waiting > 0 else { return }
            looksInVain = written - waiting > left ? 0 : looksInVain + 1
            left = max(left, written - waiting)
            if looksInVain < Self.looksMax { lookLater(context) } else { context.close(promise: nil) }
        }
    }
}

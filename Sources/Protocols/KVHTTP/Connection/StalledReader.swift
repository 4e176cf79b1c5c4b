import KVListening
import NIOCore
import NIOHTTP1

/// Closes a connection whose client stops reading, so that unsent responses cannot stay in memory forever.
///
/// While output is pending, it checks for progress four times per timeout, which avoids a timer per response. A stalled
/// client is disconnected after 1 to 1.5 timeouts.
final class StalledReader: ChannelOutboundHandler {
    typealias OutboundIn = HTTPServerResponsePart
    typealias OutboundOut = HTTPServerResponsePart

    private static let looksMax = 4

    private let interval: TimeAmount
    private let bytesWaiting: (any Channel) -> Int
    /// The number of response body bytes written so far.
    private var written = 0
    /// The number of bytes that had been sent at the last check.
    private var left = Int.min
    private var looksInVain = 0
    private var look: ConnectionTimer?
    private var context: ChannelHandlerContext?

    /// `bytesWaiting` returns the number of a channel's unsent bytes.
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

    /// Counts response bytes, including those that bypass this handler.
    func noteWritten(_ bytes: Int) {
        written += bytes
        guard look == nil, let context else { return }
        left = .min
        looksInVain = 0
        lookLater(context)
    }

    private func lookLater(_ context: ChannelHandlerContext) {
        look = ConnectionTimer(on: context.eventLoop, in: interval) { [self] in
            look = nil
            let waiting = bytesWaiting(context.channel)
            guard waiting > 0 else { return }
            looksInVain = written - waiting > left ? 0 : looksInVain + 1
            left = max(left, written - waiting)
            if looksInVain < Self.looksMax { lookLater(context) } else { context.close(promise: nil) }
        }
    }
}

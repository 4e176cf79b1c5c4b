import KVService
import NIOCore

/// Ends a wait for changes on disconnect or shutdown, and applies backpressure to an event stream.
///
/// SENDABLE: all state is used only on the channel's event loop.
final class ChangeConnection: ChannelInboundHandler, @unchecked Sendable {
    typealias InboundIn = NIOAny

    /// When the node stops, an event stream's client gets this long to read the last event.
    private static let stopGrace = TimeAmount.seconds(1)

    private let eventLoop: any EventLoop
    private var context: ChannelHandlerContext?
    private weak var follower: ChangeFollower?
    private var isStream = false
    private var isEnding = false
    private var roomWaiter: CheckedContinuation<Void, Never>?

    init(on eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    /// A connection's handler; nil if the connection is closed, or in tests without a socket.
    static func of(_ channel: (any Channel)?) async -> ChangeConnection? {
        try? await channel?.pipeline.handler(type: ChangeConnection.self).get()
    }

    /// Registers the request's `ChangeFollower`, so that a disconnect or shutdown can stop it; thread-safe.
    func serve(_ follower: ChangeFollower, isStream: Bool) {
        eventLoop.execute { [self] in
            (self.follower, self.isStream) = (follower, isStream)
            if isEnding { end() }
        }
    }

    /// Waits until the socket has room after the earlier writes, or is closing; thread-safe.
    func waitUntilWritable() async {
        await withCheckedContinuation { continuation in
            eventLoop.execute { [self] in
                if isEnding || context?.channel.isWritable != false {
                    continuation.resume()
                } else {
                    roomWaiter = continuation
                }
            }
        }
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        end()
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        context.fireChannelWritabilityChanged()
        if context.channel.isWritable { roomWaiter.take()?.resume() }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is ChannelShouldQuiesceEvent || event as? ChannelEvent == .inputClosed { end() }
        context.fireUserInboundEventTriggered(event)
    }

    private func end() {
        isEnding = true
        follower?.stop()
        roomWaiter.take()?.resume()
        guard isStream, follower != nil, context != nil else { return }
        // A client that does not read would otherwise hold up the node's shutdown.
        eventLoop.scheduleTask(in: Self.stopGrace) { [weak self] in self?.context?.close(promise: nil) }
    }
}

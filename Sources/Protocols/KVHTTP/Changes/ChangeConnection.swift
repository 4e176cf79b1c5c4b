import KVService
import NIOCore

/// Stops a connection's wait for changes when the client goes or the node stops, and tells a stream when there is room.
///
/// SENDABLE: all state is touched on the channel's event loop only.
final class ChangeConnection: ChannelInboundHandler, @unchecked Sendable {
    typealias InboundIn = NIOAny

    /// How long a stream's client has to read the last event when the node stops.
    private static let stopGrace = TimeAmount.seconds(1)

    private let eventLoop: any EventLoop
    private var context: ChannelHandlerContext?
    private weak var follower: ChangeFollower?
    private var isStream = false
    private var isEnding = false
    private var roomWaiter: CheckedContinuation<Void, Never>?

    init(on eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    /// The handler of a connection; nil if the connection is closed, or is that of a test without a socket.
    static func of(_ channel: (any Channel)?) async -> ChangeConnection? {
        try? await channel?.pipeline.handler(type: ChangeConnection.self).get()
    }

    /// Takes the follower of the request that is being answered; any thread.
    func serve(_ follower: ChangeFollower, isStream: Bool) {
        eventLoop.execute { [self] in
            (self.follower, self.isStream) = (follower, isStream)
            if isEnding { end() }
        }
    }

    /// Returns when the socket can take more than the earlier writes, or the connection is ending; any thread.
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

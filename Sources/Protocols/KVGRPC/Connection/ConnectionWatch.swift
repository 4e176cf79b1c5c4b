import NIOCore

/// Closes a silent connection that has no open call.
///
/// grpc-swift closes an idle connection only after the client acknowledges the shutdown, so an unresponsive client
/// would stay connected forever. This handler comes first in the pipeline, so bytes of any protocol count as activity.
/// Use it only on the channel's event loop.
final class ConnectionWatch: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = NIOAny
    typealias InboundOut = NIOAny

    private let sweeper: StreamSweeper
    private let silence: TimeAmount
    private var heardAt = NIODeadline.now()
    private var context: ChannelHandlerContext?
    private(set) var calls: [StreamWatch] = []

    init(_ sweeper: StreamSweeper, _ settings: GRPCSettings) {
        self.sweeper = sweeper
        silence = settings.idleTimeout.amount + settings.stopDeadline.amount
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        sweeper.add(self, of: context.channel)
    }

    func add(_ call: StreamWatch) { calls.append(call) }

    func remove(_ call: StreamWatch) {
        guard let index = calls.firstIndex(where: { $0 === call }) else { return }
        calls.swapAt(index, calls.count - 1)
        calls.removeLast()
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        sweeper.removeConnection(of: context.channel)
        self.context = nil
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        heardAt = .now()
        context.fireChannelRead(data)
    }

    /// Closes the connection if it has been silent for too long.
    func look(_ now: NIODeadline) {
        if calls.isEmpty, heardAt + silence <= now { context?.close(promise: nil) }
    }
}

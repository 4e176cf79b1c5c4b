package import NIOCore

/// Holds a channel's input back while its loop's `TurnBudget` is spent.
///
/// Add it before all other handlers. The channel does not read while input is held, which bounds the memory.
///
/// SENDABLE: used only on the channel's event loop.
package final class FairInput: ChannelDuplexHandler, @unchecked Sendable {
    package typealias InboundIn = ByteBuffer
    package typealias InboundOut = ByteBuffer
    package typealias OutboundIn = NIOAny

    /// A TLS handshake takes at most this many reads, unless the network divides its messages.
    package static var newReadsMax: Int { 3 }

    private var context: ChannelHandlerContext?
    private var held: [NIOAny] = []
    private var readCount = 0
    private var isReadAsked = false

    package init() {}

    package func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    package func handlerRemoved(context: ChannelHandlerContext) { (self.context, held) = (nil, []) }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard held.isEmpty else { return held.append(data) }
        readCount += 1
        let work: TurnWork = readCount <= Self.newReadsMax ? .newConnections : .commands
        guard let budget = TurnBudget.holding(work) else { return context.fireChannelRead(data) }
        held.append(data)
        budget.hold(work, on: context.eventLoop) { self.release() }
    }

    package func channelReadComplete(context: ChannelHandlerContext) {
        if held.isEmpty { context.fireChannelReadComplete() }
    }

    package func read(context: ChannelHandlerContext) {
        if held.isEmpty { context.read() } else { isReadAsked = true }
    }

    // No event may overtake the input that came before it.

    package func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        release()
        context.fireUserInboundEventTriggered(event)
    }

    package func errorCaught(context: ChannelHandlerContext, error: any Error) {
        release()
        context.fireErrorCaught(error)
    }

    package func channelInactive(context: ChannelHandlerContext) {
        release()
        context.fireChannelInactive()
    }

    private func release() {
        guard !held.isEmpty, let context else { return }
        for data in exchange(&held, with: []) { context.fireChannelRead(data) }
        context.fireChannelReadComplete()
        // Ask the whole pipeline again, because a handler may want to pause after this input.
        if exchange(&isReadAsked, with: false) { context.channel.read() }
    }
}

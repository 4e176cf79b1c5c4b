package import KVTelemetry
package import Logging
package import NIOCore

/// Makes a listening channel follow an `AcceptPolicy`.
///
/// Accept errors are not passed down the pipeline, because they would stop a listener that reads its connections from
/// an `AsyncSequence`.
///
/// This must be the first handler of the listening channel.
/// SENDABLE: used only on that channel's event loop.
package final class AcceptPause: ChannelDuplexHandler, @unchecked Sendable {
    package typealias InboundIn = any Channel
    package typealias InboundOut = any Channel
    package typealias OutboundIn = Never
    package typealias OutboundOut = Never

    private var policy: AcceptPolicy
    private var context: ChannelHandlerContext?
    private var isResting = false

    private init(_ policy: AcceptPolicy) { self.policy = policy }

    /// Installs the handler on a listening channel, from any thread.
    ///
    /// `failures` counts the connections that could not be accepted.
    package static func add(
        to channel: any Channel,
        _ logger: Logger,
        _ failures: Counter? = nil,
        for callers: DescriptorReserve.Callers = .clients
    ) -> EventLoopFuture<Void> {
        channel.eventLoop.submit {
            try channel.pipeline.syncOperations.addHandler(
                AcceptPause(AcceptPolicy(logger, failures, for: callers)),
                position: .first
            )
        }
    }

    package func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    package func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    package func read(context: ChannelHandlerContext) {
        if policy.mayAccept(at: context.channel.localAddress) { return context.read() }
        context.eventLoop.assumeIsolated().scheduleTask(in: AcceptPolicy.pause) { [self] in
            // The context is nil if the channel was closed during the pause.
            if let context = self.context { read(context: context) }
        }
    }

    package func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard policy.pauses(after: error, at: context.channel.localAddress), !isResting else { return }
        isResting = true
        let listening = context.channel.syncOptions
        // The failed read is still pending, so turn off `autoRead` to stop the loop from polling the socket.
        guard (try? listening?.setOption(.autoRead, value: false)) != nil else { return }
        context.eventLoop.assumeIsolated().scheduleTask(in: AcceptPolicy.pause) { [self] in
            isResting = false
            try? listening?.setOption(.autoRead, value: true)
        }
    }
}

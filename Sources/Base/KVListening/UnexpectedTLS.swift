import KVTelemetry
package import Logging
package import NIOCore
import Synchronization

/// Says in the log that a client speaks TLS on a port that does not: no answer could tell the client, which reads nothing but TLS.
///
/// It stands first on a connection and goes with the first bytes. On its channel's event loop only.
package final class UnexpectedTLS: ChannelInboundHandler, RemovableChannelHandler {
    package typealias InboundIn = ByteBuffer
    package typealias InboundOut = ByteBuffer

    /// What the connections of a listener share: one line a minute is enough.
    package final class Notice: Sendable {
        private static let silence = TimeAmount.minutes(1)

        private let logger: Logger
        private let setting: String
        private let saidAt = Mutex<NIODeadline?>(nil)

        /// `setting` is the one that would turn TLS on.
        package init(_ logger: Logger, _ setting: String) {
            self.logger = logger
            self.setting = setting
        }

        fileprivate func say(_ client: SocketAddress?) {
            let now = NIODeadline.now()
            let isNew = saidAt.withLock { saidAt in
                if let last = saidAt, now - last < Self.silence { return false }
                saidAt = now
                return true
            }
            guard isNew else { return }
            let text =
                "a client tried TLS on a plaintext port: turn \(setting) on, or have the client connect without TLS"
            logger.notice("\(text)", metadata: .keys([.address: client?.ipAddress ?? "?"]))
        }
    }

    private let notice: Notice

    /// A handler for one connection.
    package init(_ notice: Notice) { self.notice = notice }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        // The record of a handshake, and the version that all of TLS begins with.
        if Self.unwrapInboundIn(data).readableBytesView.prefix(2).elementsEqual([0x16, 0x03]) {
            notice.say(context.remoteAddress)
        }
        context.fireChannelRead(data)
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
    }
}

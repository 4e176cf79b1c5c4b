import KVTelemetry
package import Logging
package import NIOCore
import Synchronization

/// Logs a TLS handshake on a plaintext port, since the client could not read an error reply.
///
/// This must be the connection's first handler, and removes itself after the first read. Confined to the channel's
/// event loop.
package final class UnexpectedTLS: ChannelInboundHandler, RemovableChannelHandler {
    package typealias InboundIn = ByteBuffer
    package typealias InboundOut = ByteBuffer

    /// Limits the warning to one line a minute for each listener.
    package final class Notice: Sendable {
        private static let silence = TimeAmount.minutes(1)

        private let logger: Logger
        private let setting: String
        private let saidAt = Mutex<NIODeadline?>(nil)

        /// Creates the reporter for one listener; `setting` is the name of the option that would enable TLS on that
        /// listener.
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

    package init(_ notice: Notice) { self.notice = notice }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        // 0x16 marks a handshake record, and 0x03 is the major version byte of all TLS versions.
        if Self.unwrapInboundIn(data).readableBytesView.prefix(2).elementsEqual([0x16, 0x03]) {
            notice.say(context.remoteAddress)
        }
        context.fireChannelRead(data)
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
    }
}
